# The decision: one instance of Paxos among the voters of a job.
#
# It assumes that no voter forgets its votes. The part `shards` shows that none does before the
# fact `over`, and relies on this part only until then. `done` is on disk, so a crash changes nothing.

sort Node: n m
ordered Ballot: b c d
sort Outcome: v w                # stay, or a move at some epoch

const first: Ballot              # the ballot of the target
const stay: Outcome
given leads(Node, Ballot)
axiom not b < first
axiom leads(n, b) and leads(m, b) -> n = m

state done(Node, Ballot)         # the node casts no further vote in this ballot

fact proposal(Ballot, Outcome)   # ACCEPT
fact voted(Node, Ballot)         # ACCEPTED
fact skips(Node, Ballot)         # PROMISE: the node has not voted in this ballot, and never will
fact chosen(Outcome)

fair action promise(n, b)
    set done(n, c) := done(n, c) or c < b
    tell skips(n, c) if c < b and not done(n, c)

# Only the target can introduce the move.
action offer(n, v) on offer
    require leads(n, first) and not done(n, first) and v != stay
    set done(n, first) := true
    tell proposal(first, v), voted(n, first)

# A later leader repeats a proposal that may have been chosen. Without one, the slots stay.
fair action propose(n, b, v)
    require leads(n, b) and not done(n, b) and first < b and (all c: c < b -> done(n, c))
    require v = stay and (most m: all d: d < b -> skips(m, d))
         or some c: c < b and proposal(c, v) and most m: all d: c < d and d < b -> skips(m, d)
    set done(n, b) := true
    tell proposal(b, v), voted(n, b)

fair action vote(n, b)
    require not done(n, b) and (all c: c < b -> done(n, c)) and some v: proposal(b, v)
    set done(n, b) := true
    tell voted(n, b)

fair action count(n, b, v)
    require leads(n, b) and proposal(b, v) and most m: voted(m, b)
    tell chosen(v)

# A node that knows the outcome answers with that, and votes no more.
action retire(n)
    set done(n, b) := true
    tell skips(n, b) if not done(n, b)

theorem one_choice "the voters choose at most one outcome":
    chosen(v) and chosen(w) -> v = w
theorem only_the_target_moves "they choose a move only if the target has proposed it":
    chosen(v) and v != stay -> proposal(first, v)

invariant kept: (voted(n, b) or skips(n, b) -> done(n, b)) and not (voted(n, b) and skips(n, b))
invariant led: proposal(b, v) and leads(n, b) -> done(n, b)
invariant one_proposal: proposal(b, v) and proposal(b, w) -> v = w
invariant repeated: proposal(b, v) and v != stay -> proposal(first, v)
invariant safe: proposal(b, v) and c < b -> proposal(c, v) or most m: skips(m, c)
invariant counted: chosen(v) -> some b: proposal(b, v) and most m: voted(m, b)

goal "an outcome is chosen, or a voter knows it already":
    (some v: chosen(v)) or some n: some b: skips(n, b) and all c: not b < c
