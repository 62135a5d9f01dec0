# The split of one slot: any number of shards, keys, calls and restarts.
#
# Commands and heartbeats only steer, so they do not appear: each call may be made and refused at any time.

assumption "a step of a shard is one commit, and its messages and replies leave only after that commit"
assumption "the slot has one first home, and no shard with a role is lost forever"

sort Shard: n m p
sort Key: k
ordered Number: b c

const origin: Shard

state sole(Shard)
state home(Shard, Shard)             # with this guest
state guest(Shard, Shard)            # with this home
state has(Shard, Key)
state frozen(Shard, Key)
state lacks(Shard, Key)              # in memory: its guest lacks the key
state used(Shard, Number)            # up to the number of its last call
state open(Shard, Number)            # the call that has no answer yet, and its kind
state offering(Shard)
state sending(Shard)
state leaving(Shard)
state seen(Shard, Shard, Number)     # up to the last call that it has applied of that peer
state passed(Shard, Shard, Number)   # below that call

hidden written(Key)                  # the last write has set the key, and not deleted it
hidden latest(Shard, Key)            # its copy is that of the last write
hidden sent_latest(Shard, Number, Key)
hidden holder(Shard, Key)            # from here on, as if each answer arrived at once
hidden chief(Shard)
hidden second(Shard)
hidden granted(Shard)                # its open call is accepted

fact calls(Shard, Shard, Number)
fact is_home(Shard, Number)
fact is_keys(Shard, Number)
fact is_done(Shard, Number)
fact carries(Shard, Number, Key)
fact accepts(Shard, Shard, Number)
fact refuses(Shard, Shard, Number)
fact lacking(Shard, Shard, Number, Key)

define busy(n): offering(n) or sending(n) or leaving(n)
define serves_present(n): has(n, k) and not frozen(n, k)
define serves_missing(n): not has(n, k) and (sole(n) or lacks(n, k))

initially
    set sole(n) := n = origin, chief(n) := n = origin

action write(n, k)
    require serves_present(n) or serves_missing(n)
    set has(n, k) := true, written(k) := true, holder(m, k) := m = n
    set latest(m, k) := m = n, sent_latest(m, b, k) := false

action delete(n, k)
    require serves_present(n)
    set has(n, k) := false, written(k) := false, holder(m, k) := false
    set latest(m, k) := false, sent_latest(m, b, k) := false

action restart(n)
    set lacks(n, k) := false

action answer_question(n, m, b, k)
    require guest(n, m) and not has(n, k) and used(n, b) and all c: used(n, c) -> not b < c
    tell lacking(n, m, b, k)

action note_lacks(n, m, b, k)
    require home(n, m) and lacking(m, n, b, k) and not passed(n, m, b)
    set lacks(n, k) := true

action call_home(n, m, b)
    require m != n and (sole(n) or home(n, m))
    require not busy(n) and not used(n, b)
    set offering(n) := true, open(n, b) := true, used(n, c) := not b < c
    tell calls(n, m, b), is_home(n, b)

# MIGRATE chooses its keys one by one, and then sends them.
action freeze(n, m, k)
    require guest(n, m) and has(n, k) and not busy(n)
    set frozen(n, k) := true

action call_keys(n, m, b)
    require guest(n, m) and not busy(n) and not used(n, b)
    set sending(n) := true, open(n, b) := true, used(n, c) := not b < c, sent_latest(n, b, k) := latest(n, k)
    tell calls(n, m, b), is_keys(n, b), carries(n, b, k) if frozen(n, k)

action call_done(n, m, b)
    require guest(n, m) and not busy(n) and not used(n, b)
    require all k: not has(n, k)
    set leaving(n) := true, open(n, b) := true, used(n, c) := not b < c
    tell calls(n, m, b), is_done(n, b)

action accept_home(n, m, b)
    require calls(m, n, b) and is_home(m, b) and not seen(n, m, b)
    require not busy(n)
    set sole(n) := false, home(n, p) := p = m, guest(n, p) := false, lacks(n, k) := false, frozen(n, k) := false
    set seen(n, m, c) := not b < c, passed(n, m, c) := c < b
    set granted(m) := true, chief(p) := p = n, second(p) := p = m
    tell accepts(n, m, b)

# The call brings the values. A node reads them from the message, so this is no step of one node alone.
environment accept_keys(n, m, b)
    assume calls(m, n, b) and is_keys(m, b) and not seen(n, m, b) and home(n, m)
    set has(n, k) := has(n, k) or carries(m, b, k)
    set latest(n, k) := carries(m, b, k) and sent_latest(m, b, k) or not carries(m, b, k) and latest(n, k)
    set seen(n, m, c) := not b < c, passed(n, m, c) := c < b
    set granted(m) := true, holder(p, k) := carries(m, b, k) and p = n or not carries(m, b, k) and holder(p, k)
    tell accepts(n, m, b)

action accept_done(n, m, b)
    require calls(m, n, b) and is_done(m, b) and not seen(n, m, b) and home(n, m)
    set sole(n) := true, home(n, p) := false, lacks(n, k) := false
    set seen(n, m, c) := not b < c, passed(n, m, c) := c < b
    set granted(m) := true, second(p) := false
    tell accepts(n, m, b)

action refuse(n, m, b)
    require calls(m, n, b) and not seen(n, m, b)
    set seen(n, m, c) := not b < c, passed(n, m, c) := c < b
    tell refuses(n, m, b)

action hear_acceptance(n, m, b)
    require open(n, b) and accepts(m, n, b)
    set sole(n) := false, home(n, p) := false, guest(n, p) := p = m and not leaving(n), lacks(n, k) := false
    set has(n, k) := has(n, k) and not frozen(n, k), frozen(n, k) := false
    set open(n, c) := false, offering(n) := false, sending(n) := false, leaving(n) := false, granted(n) := false

action hear_refusal(n, m, b)
    require open(n, b) and refuses(m, n, b)
    set frozen(n, k) := false
    set open(n, c) := false, offering(n) := false, sending(n) := false, leaving(n) := false

theorem present_is_latest "a shard that serves a key has its last write":
    serves_present(n) -> written(k) and latest(n, k)
theorem missing_is_deleted "a shard answers that a key is missing only if its last write has deleted it, or it has none":
    serves_missing(n) -> not written(k)
theorem one_server "at most one shard serves each key":
    (serves_present(n) or serves_missing(n)) and (serves_present(m) or serves_missing(m)) -> n = m
theorem none_lost "a shard with a role has the last write of each key":
    written(k) -> some n: holder(n, k)

invariant numbers: b < c -> (used(n, c) -> used(n, b)) and (seen(m, n, c) -> seen(m, n, b))
invariant applied: (passed(m, n, b) -> seen(m, n, b)) and (seen(m, n, b) -> used(n, b))
invariant last_call: open(n, b) -> busy(n) and used(n, b) and (used(n, c) -> not b < c)
invariant kinds: not (offering(n) and sending(n)) and not (offering(n) and leaving(n)) and not (sending(n) and leaving(n))
invariant told: calls(n, m, b) or is_home(n, b) or is_keys(n, b) or is_done(n, b) or carries(n, b, k) or lacking(n, m, b, k) -> used(n, b)
invariant one_callee: calls(n, m, b) -> m != n and (calls(n, p, b) -> p = m) and (open(n, b) or seen(m, n, b))
invariant open_kind: open(n, b) -> (is_home(n, b) -> offering(n)) and (is_keys(n, b) -> sending(n)) and (is_done(n, b) -> leaving(n))
invariant open_keys: open(n, b) and sending(n) -> (carries(n, b, k) -> frozen(n, k)) and (frozen(n, k) -> carries(n, b, k))
invariant verdicts: accepts(m, n, b) or refuses(m, n, b) -> calls(n, m, b) and seen(m, n, b) and not (accepts(m, n, b) and refuses(m, n, b))
invariant grants: open(n, b) and calls(n, m, b) -> (granted(n) -> accepts(m, n, b)) and (accepts(m, n, b) -> granted(n))
invariant granted_open: granted(n) -> busy(n)
invariant offers: open(n, b) and calls(n, m, b) and offering(n) -> (sole(n) or home(n, m)) and (granted(n) -> chief(m))
invariant guest_calls: open(n, b) and calls(n, m, b) and not offering(n) -> guest(n, m)

invariant one_role: not (sole(n) and home(n, m)) and not ((sole(n) or home(n, m)) and guest(n, p))
invariant callers: (offering(n) -> not guest(n, m)) and (sending(n) or leaving(n) -> not (sole(n) or home(n, m) or lacks(n, k)))
invariant one_pair: (chief(n) and chief(m) -> n = m) and (second(n) and second(m) -> n = m) and not (chief(n) and second(n))
invariant homes: sole(n) or home(n, m) -> chief(n) or offering(n) and granted(n)
invariant former_home: offering(n) and granted(n) ->
    second(n) and (home(n, m) -> chief(m)) and (chief(m) -> home(m, n) and not lacks(m, k))
invariant chiefs: chief(n) -> (home(n, m) -> second(m)) and (second(m) -> home(n, m))
invariant guests: guest(n, m) -> leaving(n) and granted(n) or second(n) and chief(m)
invariant former_guest: leaving(n) -> not has(n, k) and not (granted(n) and (chief(n) or second(n)))

invariant holders: holder(n, k) -> has(n, k) and latest(n, k) and written(k) and (chief(n) or second(n)) and (holder(m, k) -> m = n)
invariant copies: has(n, k) -> holder(n, k) or frozen(n, k) and granted(n)
invariant freezing: frozen(n, k) -> has(n, k) and second(n) and not offering(n) and not (granted(n) and holder(n, k))
invariant in_transit: open(n, b) and sending(n) and frozen(n, k) and not granted(n) -> sent_latest(n, b, k)
invariant alone: (sole(n) or lacks(n, k)) and has(m, k) -> m = n
invariant askers: lacks(n, k) -> not sole(n) and (chief(n) or offering(n) and granted(n))
invariant before_offer: lacking(n, m, b, k) and open(n, c) and offering(n) -> b < c
invariant answers: lacking(n, m, b, k) and home(m, n) and not passed(m, n, b) -> not has(n, k) and not (offering(n) and granted(n))
