//! Seeded faults of the split. Its worlds find each of them.

macro_rules! mistakes {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// One broken rule.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Mistake {
            $($(#[$doc])* $name,)*
        }

        impl Mistake {
            /// All of them.
            pub const ALL: &[Self] = &[$(Self::$name,)*];
        }
    };
}

mistakes! {
    /// An importing guest serves a missing key after ASKING, as in Redis.
    GuestCreatesKeys,
    /// The home serves a missing key, and does not ask its guest.
    HomeDoesNotAsk,
    /// A shard runs a request of whose keys it may serve only some.
    ServesPartOfKeys,
    /// A guest serves a key that is on its way to the home.
    ServesFrozenKeys,
    /// A guest says that it lacks a frozen key.
    LacksFrozenKeys,
    /// A shard that is no guest answers a question.
    HomeAnswersQuestion,
    /// The home believes an answer from before the guest's last call.
    CountsOldLacks,
    /// A shard remembers the guest's answers when its role changes.
    KeepsOldLacks,
    /// A call leaves before its commit.
    CallSkipsGate,
    /// The answer to a call leaves before its commit.
    AnswerSkipsGate,
    /// The answer to a question leaves before the commit of a deletion.
    LacksSkipsGate,
    /// A shard makes a call while its last one has no answer.
    ReplacesOpenCall,
    /// A shard applies a duplicate of a call.
    AppliesCallTwice,
    /// The answer to an earlier call ends the present one.
    CountsAnyAnswer,
    /// A shard forgets the numbers of its peers when it gives up its role.
    NumbersEndWithSplit,
    /// A shard applies an offer while its own call has no answer.
    OfferDoesNotWait,
    /// A home offers its role to a shard that is not its guest.
    OffersToThirdShard,
    /// A shard accepts an offer although it has keys and no role.
    AdoptsStrayKeys,
    /// A home becomes the guest although its offer is refused.
    LeavesAfterRefusal,
    /// A guest deletes the keys that the home has refused.
    DeletesRefusedKeys,
    /// A guest calls DONE although it has keys.
    LeavesWithKeys,
    /// A home offers its role only when it is asked to.
    UnwantedHomeStays,
    /// A guest that is to migrate keys to a third shard does not ask for an offer.
    GuestKeepsThirdWaiting,
    /// CLUSTER NODES shows only the marks.
    HidesSplit,
    /// A founder needs only one round of answers.
    FoundsAfterOneRound,
    /// A founder needs two rounds, and does not compare their numbers.
    IgnoresChangedNumbers,
    /// A founder counts an answer to an earlier round.
    CountsOldRound,
    /// A founder answers the inquiry of another one.
    FounderAnswers,
    /// A founder goes on after it has lost its claim.
    FoundsWithoutClaim,
    /// A founder counts the answer of a shard that knows more shards.
    IgnoresUnknownShards,
    /// A shard accepts a late call of a shard that it has forgotten.
    HearsForgottenShard,
    /// A guest becomes the sole owner when it forgets its home, although it has called DONE.
    EachSurvivorOwns,
}
