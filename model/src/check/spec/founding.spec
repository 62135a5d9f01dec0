# The first home of a slot: any number of shards, founders, rounds and restarts.
#
# Of the split it keeps only that a shard gets a role from one that has a role, and drops it by a call.

assumption "a founder knows each shard that has a role or can get one"

sort Shard: n m p
ordered Number: b c d e

const F: Shard                          # any one shard. What holds for it holds for each
const zero: Number

state role(Shard)
state sent(Shard, Number)               # the number of its last call or round
state founding(Shard)                   # in memory, like the next two
state earlier(Shard, Shard, Number)     # the answer of a peer in the round before
state present(Shard, Shard, Number)

hidden witness(Shard)                   # it had a role when F's round began, or has founded the slot since
hidden is_second_home                   # F has founded the slot beside a role

fact asks(Shard, Number)
fact vacant(Shard, Shard, Number, Number)   # from, to, the round, the sender's number

initially
    set sent(n, b) := b = zero

action begin(n, b)
    require not role(n) and not founding(n) and all c: sent(n, c) -> c < b
    set founding(n) := true, sent(n, c) := c = b, witness(m) := n = F and role(m) or n != F and witness(m)
    set earlier(n, m, c) := false, present(n, m, c) := false
    tell asks(n, b)

action next_round(n, b)
    require founding(n) and all c: sent(n, c) -> c < b
    set sent(n, c) := c = b, witness(m) := n = F and role(m) or n != F and witness(m)
    set earlier(n, m, c) := present(n, m, c), present(n, m, c) := false
    tell asks(n, b)

action answer(n, m, b, c)
    require asks(m, b) and sent(n, c) and not role(n)
    require not founding(n)
    tell vacant(n, m, b, c)

action note(n, m, b, c)
    require founding(n) and vacant(m, n, b, c) and sent(n, b)
    set present(n, m, c) := true

action found(n)
    require founding(n)
    require all m: m = n or some c: present(n, m, c) and earlier(n, m, c)
    set role(n) := true, founding(n) := false, witness(n) := true
    set is_second_home := is_second_home or n = F and some m: role(m)

# A restart, or the loss of the claim.
action give_up(n)
    set founding(n) := false

environment get_role(n, m)
    assume role(m)
    set role(n) := true, founding(n) := false

environment drop_role(n, b)
    assume role(n) and all c: sent(n, c) -> c < b
    set role(n) := false, sent(n, c) := c = b

theorem one_first_home "a slot is founded only while no shard has a role in it":
    not is_second_home

invariant one_number: (some d: sent(n, d)) and (sent(n, b) and sent(n, c) -> b = c)
invariant rounds: asks(n, b) and sent(n, c) -> not c < b
invariant answers: vacant(m, n, b, c) -> asks(n, b) and (sent(m, d) -> not d < c)
invariant noted: founding(n) and present(n, m, c) and sent(n, b) -> vacant(m, n, b, c)
invariant noted_earlier: (earlier(n, m, c) or present(n, m, c)) and sent(m, d) -> not d < c
invariant founders: founding(n) -> not role(n)
invariant rivals: founding(n) and founding(m) and sent(n, b) and sent(m, c) and vacant(m, n, b, d) -> not vacant(n, m, c, e)
invariant witnessed: founding(F) and (some m: role(m)) -> some m: witness(m) and m != F
invariant witness_moves_on: founding(F) and witness(m) and earlier(F, m, c) and not role(m) -> not sent(m, c)
invariant witness_disagrees: founding(F) and witness(m) and earlier(F, m, c) and sent(F, b) -> not vacant(m, F, b, c)
