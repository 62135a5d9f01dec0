# Any number of jobs for the same slots, one after the other: epochs, claims, and what third nodes believe.
#
# A tenure is the time for which one shard has the slots. Each action is a whole phase of a job, and
# assumes the theorems of `job` that it names. Those hold for a later job too, because that job
# begins only if its terms name each node of the shard that may still act on the earlier one.

assumption "each job keeps the theorems of `job` without their exceptions, and the greater epoch wins on the bus; no solver joins `claims` with `job`"

ordered Tenure: t u
ordered Epoch: e x
sort Node: n

const origin: Tenure
const start: Epoch
axiom not t < origin

hidden begun(Tenure)
hidden held(Tenure)                   # a job has frozen the slots
hidden ended(Tenure)                  # that job has moved them
hidden complete(Tenure)               # its shard has received each write and deletion so far
hidden believes(Node, Tenure, Epoch)  # any node has accepted this claim. Its table has the last one
hidden went_back

fact claim(Tenure, Epoch)             # a heartbeat or an UPDATE

define serves(t): begun(t) and not held(t)

initially
    set begun(t) := t = origin, complete(t) := t = origin
    tell claim(origin, start)

# By `one_writer`.
environment write(t)
    assume serves(t)
    set complete(u) := complete(u) and u = t

# An election, a collision or another import. By `frozen_shard`.
environment raise_epoch(t, e)
    assume serves(t) and some x: claim(t, x) and x < e
    tell claim(t, e)

environment freeze(t)
    assume serves(t)
    set held(t) := true

# By `one_outcome`. The next job may begin at once.
fair environment stay(t)
    assume held(t) and not ended(t)
    set held(t) := false

# By `one_outcome`, `writes_arrive`, `no_other_write` and `greater_epoch`.
environment move(t, u, e)
    assume held(t) and not ended(t) and t < u and all x: claim(t, x) -> x < e
    set ended(t) := true, begun(u) := true, complete(u) := complete(t)
    tell claim(u, e)

# The rule of the bus: the greater epoch wins.
fair environment hear(n, t, e)
    assume claim(t, e) and all u: all x: believes(n, u, x) -> x < e
    set believes(n, t, e) := true
    set went_back := went_back or some u: some x: believes(n, u, x) and t < u

theorem one_owner "over any number of jobs, at most one shard accepts writes":
    serves(t) and serves(u) -> t = u
theorem owner_has_all "that shard lacks no write, assuming that each move carries all writes":
    begun(t) and not ended(t) -> complete(t)
theorem later_claim_wins "each claim of a later owner has a greater epoch than each claim of an earlier one, assuming that the epoch of a move beats each claim of the old owner":
    claim(t, e) and claim(u, x) and t < u -> e < x
theorem no_way_back "under that assumption, no late claim makes a node go back to an earlier owner":
    not went_back

invariant order: begun(t) and begun(u) and t < u -> ended(t)
invariant phases: (ended(t) -> held(t)) and (held(t) or claim(t, e) -> begun(t))
invariant claimed: begun(t) -> some e: claim(t, e)
invariant heard: believes(n, t, e) -> claim(t, e)

goal "one shard serves the slots, and each node knows it":
    some t: serves(t) and all n: some e: believes(n, t, e)
