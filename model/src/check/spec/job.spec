# One job of the hand-over: its voters, its two shards, their keys, and the requests of clients.
#
# Any node may be promoted at any time, so this covers any election. A `require` is checked of the
# real node. What a step does to `hidden` data is not: that rests on the assumptions below.
#
# Searches use views of this text, which leave out each line about some relations. So conditions
# about ballots, epochs, masters and forwarding have lines of their own.

assumption "nodes do not lie, nodes.conf survives, and no operator forces the job or assigns its slots"
assumption "the terms name each node that can replace one of the two masters, unless it joins later and first learns the slots of its master"
assumption "when the job begins, the named nodes of the source's shard have the keys, also in their files if they have any"
assumption "no stale heartbeat passes for news, no third shard claims the slots, and a master that deletes the keys at its successor's claim gets them back by a full copy"
assumption "the server executes a request only if the core routes it there, and no key of a held slot expires or is evicted"
assumption "the snapshot has all earlier writes, and the server forwards each later write while the core says so"
assumption "streams are whole and in order, so a node of the target's shard that reads the terms has all that was sent before FROZEN"
assumption "files that the server calls durable are durable, and an import that comes back after CONFIRMED has the whole snapshot"
assumption "a full copy has the current data of a named node of the same shard or, after the move, of the target's shard"
assumption "a node with an open record loads a full copy only when the slots stay or are taken, or at its start from a replica; in the target's shard that replica has confirmed"
assumption "the server lets a node forget its record only when its data files are past that record"

sort Node: n m
ordered Ballot: b c d
sort Outcome: v w                # stay, or a move at some epoch
sort Write: k                    # a change or deletion of a key in the slots
ordered Epoch: e x

const first: Ballot              # the ballot of the target
const stay: Outcome
const start: Epoch               # the config epoch of S when the job begins
const S: Node                    # the master that exports
const T: Node                    # the master that imports
given source(Node)
given target(Node)
given named(Node)                # the terms name it. Other nodes of the two shards join later
given files(Node)                # it has snapshots or an append-only file
given leads(Node, Ballot)
axiom not b < first
axiom leads(n, b) and leads(m, b) -> n = m
axiom source(S) and named(S) and target(T) and named(T)
axiom not (source(n) and target(n)) and (named(n) -> source(n) or target(n))

# In nodes.conf:
state record(Node)               # it has a record for its shard
state doubt(Node)                # the record has no outcome
state open(Node)                 # it has not acted on the outcome
state owns(Node)                 # it is of the source's shard, and has the slots there in its table
state past(Node)                 # it has forgotten the record
state done(Node, Ballot)         # it casts no further vote in this ballot
# In memory:
state master(Node)
state forwards(Node)             # it puts each write into the stream of the job
state knows(Node, Epoch)         # its greatest epoch is at least this. It counts only while `early`
state early(Node)                # S has not frozen the slots, or T has not proposed the move
state imports(Node)              # its data has the import, as far as it knows
state stored(Node)               # it knows that its files have the snapshot

# Data:
hidden copy(Node)                # the keys from before the job are in its memory
hidden saved(Node)               # they are in its files
hidden has(Node, Write)          # it is certain to have executed the write on its present data
hidden sent(Write)               # the write is in the stream of the job, before FROZEN
# History:
hidden acked(Node, Write)        # this node of the source's shard has acknowledged the write
hidden overruled(Node, Write)    # after that it was demoted, before it had read the terms
hidden received(Node, Write)
hidden claimed(Node, Epoch)      # this node of the source's shard has claimed the slots at the epoch
hidden withdrawn(Node, Epoch)    # after that it was demoted, before it had read the terms
hidden late_write                # between FROZEN and `stays`, the source's shard has accepted a write
hidden late_claim                # or has claimed the slots at a new epoch
hidden taken                     # a node of the target's shard has claimed the slots
hidden lost                      # the first such node did not have the keys
hidden stale_read                # the source's shard has answered a read after `taken`
hidden early_answer              # the target's shard has served a request before `taken`
hidden source_wiped              # a named node of the source's shard has restarted without files
hidden target_wiped              # one of the target's shard has done so after CONFIRMED
hidden target_restarted          # one of the target's shard has restarted after it read the terms
hidden forgot                    # a voter has forgotten its votes

fact copied                      # SNAPSHOT-EOF, COPIED
fact announced                   # the terms exist
fact confirmed(Node)             # CONFIRMED
fact frozen                      # FROZEN, and the terms in the stream of T
fact told(Epoch)                 # the epoch in FROZEN
fact offered_at(Epoch)           # the epoch of the move
fact offered                     # T has proposed the move
fact abandoned                   # T has not proposed it, and never will
fact retired                     # T proposes nothing more
fact proposal(Ballot, Outcome)   # ACCEPT
fact voted(Node, Ballot)         # ACCEPTED
fact skips(Node, Ballot)         # PROMISE: the node has not voted in this ballot, and never will
fact chosen(Outcome)
fact chose_stay
fact chose_move
fact stays                       # DECIDED
fact moves                       # DECIDED
fact acted                       # the slots stay, or are taken
fact gone                        # GONE
fact settled(Node)               # SETTLED of a node other than S
fact over                        # SETTLED of S: voters may forget

define closed(n): not doubt(n) and not open(n)
define writes(n): owns(n) and (not doubt(n) or early(n) or stays)
define has_read(n): record(n) or past(n)
define is_rival(n): source(n) and named(n) and master(n) and not has_read(n)
define feeds(n): stays or not doubt(n) and (not open(n) or acted)

initially
    set early(n) := n = S or n = T, master(n) := n = S or n = T
    set claimed(S, start) := true, knows(S, start) := true
    set owns(n) := source(n) and named(n)
    set copy(n) := source(n) and named(n)
    set saved(n) := source(n) and named(n) and files(n)

# ---- Up to the proposal

action begin_snapshot(n) on snapshot
    require n = S and early(n) and not forwards(n)
    set forwards(n) := true, sent(k) := has(n, k)

environment end_snapshot
    tell copied

# The stream, the files or a second copy bring the import. After CONFIRMED they bring it whole.
fair action load(n) on import
    require target(n) and named(n) and not past(n)
    set imports(n) := true, stored(n) := false, copy(n) := copy(n) or confirmed(n)

action store(n) on durable
    require imports(n) and copied
    set stored(n) := true, copy(n) := true, saved(n) := files(n)

action announce(n)
    require n = S and early(n) and copied and not record(n)
    set record(n) := true, doubt(n) := true, open(n) := true
    tell announced, confirmed(n)

# The terms stand behind FROZEN, and so behind each earlier write, in each stream of the target's shard.
# A promoted replica must not read them: the move would lose the writes that it has accepted.
action read_terms(n) on terms
    require named(n) and n != S and not record(n) and not past(n)
    require announced and (target(n) -> frozen)
    require n = T or not master(n)
    set record(n) := true, doubt(n) := true, open(n) := true
    set received(n, k) := target(n) and sent(k), has(n, k) := target(n) and sent(k)
    tell confirmed(n) if source(n)

action confirm(n)
    require doubt(n) and (source(n) or stored(n))
    tell confirmed(n)

# FROZEN has the greatest epoch that S knows, and T proposes a greater one.
action freeze(n, e)
    require n = S and early(n) and all m: source(m) and named(m) -> confirmed(m)
    require forwards(n)
    require all x: knows(n, x) -> not e < x
    set early(n) := false, forwards(n) := false
    tell frozen, told(e)

# Only the target can introduce the move.
action offer(n, v, e) on offer
    require n = T and early(n) and all m: target(m) and named(m) -> confirmed(m)
    require leads(n, first) and not done(n, first) and v != stay
    require some x: told(x) and x < e
    set early(n) := false, done(n, first) := true
    tell offered, retired, offered_at(e), proposal(first, v), voted(n, first)

fair action give_up(n)
    require early(n)
    set early(n) := false, forwards(n) := false
    tell abandoned, stays, acted, retired if n = T

# ---- The decision: one instance of Paxos among the voters

fair action promise(n, b)
    set done(n, c) := done(n, c) or c < b
    tell skips(n, c) if c < b and not done(n, c)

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

# ---- The outcome. When voters have forgotten, they may choose a second one.

fair action choose_stay(n) on majority_to_stay
    require announced
    require chosen(stay)
    tell chose_stay

action choose_move(n) on majority_to_move
    require some v: v != stay and chosen(v)
    tell chose_move

fair action decide_stay(n)
    require doubt(n) and chose_stay
    tell stays, acted

fair action decide_move(n)
    require doubt(n) and chose_move
    tell moves

fair action learn_stay(n)
    require doubt(n) and stays and not early(n)
    set doubt(n) := false, open(n) := false

fair action learn_move(n)
    require doubt(n) and moves
    set doubt(n) := false, owns(n) := false

# ---- Clients. A read at a replica after READONLY is no action: it may be old.

action write(n, k) on write
    require master(n)
    require writes(n)
    set acked(n, k) := true, overruled(n, k) := false, has(n, k) := true
    set sent(k) := sent(k) or forwards(n)
    set late_write := late_write or frozen and not stays

action read(n) on read
    require master(n)
    require owns(n) and (not doubt(n) or early(n) or stays)
    set stale_read := stale_read or taken

# A read or a write in the target's shard.
action serve(n) on serve
    require master(n)
    require target(n) and moves and acted
    set early_answer := early_answer or not taken

# ---- Masters, slots and keys

action promote(n) on promotion
    set master(n) := true

action demote(n) on demotion
    set master(n) := false
    set overruled(n, k) := overruled(n, k) or acked(n, k) and not has_read(n)
    set withdrawn(n, x) := withdrawn(n, x) or claimed(n, x) and not has_read(n)

# It is elected, or takes a new epoch for another reason, and claims the slots at that epoch.
action raise_epoch(n, e) on new_epoch
    require master(n)
    require owns(n) and (not doubt(n) or stays)
    set claimed(n, e) := true, withdrawn(n, e) := false, knows(n, e) := true
    set late_claim := late_claim or frozen and not stays

# Heartbeats change its table, but none gives the slots back after a move that it knows of.
action hear_claim(n)
    require source(n) and named(n) and (owns(n) or doubt(n) or stays or not record(n) and not past(n))
    set owns(n) := not owns(n)

# From now on the target's shard claims the slots, at the epoch of the move or above, and serves them.
fair action take(n) on take
    require target(n) and open(n) and not doubt(n) and moves and (imports(n) or gone)
    set open(n) := false, taken := true, lost := lost or not taken and not copy(n)
    tell acted

action deny(n) on no_keys
    require source(n) and named(n) and moves
    assume not copy(n) or taken
    tell gone

fair action hear_taker(n)
    require moves and some m: target(m) and settled(m)
    tell acted

fair action close(n)
    require open(n) and acted
    set open(n) := false

fair action delete(n) on delete
    require source(n) and moves and acted
    set copy(n) := false, has(n, k) := false

action end_import(n)
    require not open(n) or acted
    set imports(n) := false, stored(n) := false

action discard(n) on delete
    require target(n) and not imports(n) and (stays or not record(n) and not past(n))
    require master(n) and not early(n)
    set copy(n) := false, saved(n) := false, has(n, k) := false

# A crash or a power failure. A job ends first, by `give_up`.
action restart(n) on restart
    require not early(n)
    set imports(n) := false, stored(n) := false, copy(n) := saved(n), has(n, k) := false
    set source_wiped := source_wiped or source(n) and named(n) and not files(n)
    set target_wiped := target_wiped or target(n) and confirmed(n) and not files(n)
    set target_restarted := target_restarted or target(n) and has_read(n)

action give_copy(n) on full_copy
    require feeds(n)

# A full copy of m replaces the data of n, even if m has restarted empty.
action load_copy(n, m) on loaded
    require not early(n)
    assume n != m and named(n) and named(m) and (source(n) and source(m) or target(n) and target(m))
    assume target(n) and open(n) and not acted -> confirmed(m)
    set imports(n) := false, stored(n) := false
    set copy(n) := copy(m), saved(n) := files(n) and copy(m), has(n, k) := has(m, k)

# A shard that has given its last slots away follows the target, whose full copy replaces its keys.
environment follow_target(n, m)
    assume source(n) and target(m) and named(m) and moves and feeds(m)
    set copy(n) := false, saved(n) := false, has(n, k) := false

# A replica joins after its master has read the terms. It gets the slots of that master, and no record.
environment join(n, m)
    assume not named(n) and source(n) and source(m) and (record(m) or past(m)) and feeds(m)
    set owns(n) := owns(m)

# ---- The end of the records

fair action settle(n)
    require named(n) and n != S and announced and not early(n) and (closed(n) or abandoned)
    require n = T or retired
    tell settled(n), retired

fair action finish(n)
    require n = S and announced and closed(n)
    require not record(n) or all m: named(m) and m != S -> settled(m)
    tell over

# The shell says that the data files are past the record.
fair action forget(n) on tidy
    require record(n) and closed(n) and over
    assume not (source(n) and moves and copy(n))
    set record(n) := false, past(n) := true, saved(n) := saved(n) and copy(n)

# A late call can make this voter promise and vote again, in any ballot.
action forget_votes(n) on votes_lost
    require over
    set done(n, b) := false, forgot := true

theorem one_outcome "a job has one outcome":
    not (stays and moves)
theorem writes_arrive "if the slots move, each named node of the target's shard has received each write that the exporting master has acknowledged":
    moves and acked(S, k) and target(n) and named(n) -> received(n, k)
theorem writes_stay "these nodes keep those writes, unless one of them restarts after it has read the terms":
    moves and acked(S, k) and target(n) and named(n) -> has(n, k) or target_restarted
theorem no_other_write "if the slots move, no other node of the source's shard has acknowledged a write, unless it was then demoted before it read the terms":
    moves and acked(n, k) and n != S -> overruled(n, k)
theorem one_writer "the target's shard serves the slots only after it has taken them, and then no node of the source's shard can accept a write":
    not early_answer and (taken -> moves) and (moves and acted -> taken) and not (moves and writes(n))
theorem no_stale_read "no master of the source's shard answers a read once the target's shard has taken the slots":
    not stale_read
theorem greater_epoch "the epoch of a move is above each epoch at which a node of the source's shard has claimed the slots in this job, unless that node is not the exporting master and was then demoted before it read the terms":
    moves and offered_at(e) and claimed(n, x) -> x < e or n != S and withdrawn(n, x)
theorem frozen_shard "after FROZEN, the source's shard accepts no write and claims the slots at no new epoch, unless they stay":
    not late_write and not late_claim
theorem records_first "the slots move only after FROZEN, and after each named node of the target's shard has saved its record":
    moves and target(n) and named(n) -> frozen and has_read(n)
theorem keys_in_files "each named node with files has the keys from before the job in them, in the source's shard until the slots are taken and in the target's once they move, unless a node of its shard has restarted without files":
    named(n) and files(n) and (source(n) and not taken and not source_wiped or target(n) and moves and not target_wiped) -> saved(n) and copy(n)
theorem last_copy "the first node that takes the slots lacks those keys only if a node of each shard has restarted without files":
    lost -> source_wiped and target_wiped
theorem one_choice "until a voter forgets its votes, the voters choose at most one outcome":
    not forgot and chosen(v) and chosen(w) -> v = w
theorem only_the_target_moves "the voters choose a move only if the target has proposed it":
    chosen(v) and v != stay -> proposal(first, v)

# Ballots:
invariant kept: forgot or (voted(n, b) or skips(n, b) -> done(n, b)) and not (voted(n, b) and skips(n, b))
invariant led: not forgot and proposal(b, v) and leads(n, b) -> done(n, b)
invariant one_proposal: not forgot and proposal(b, v) and proposal(b, w) -> v = w
invariant repeated: proposal(b, v) and v != stay -> proposal(first, v)
invariant safe: not forgot and proposal(b, v) and c < b -> proposal(c, v) or most m: skips(m, c)
invariant counted: chosen(v) -> some b: proposal(b, v) and most m: voted(m, b)

# What joins ballots and shards. The views without ballots rely on `choice`.
invariant forgetting: forgot -> over
invariant first_ballot: proposal(first, v) -> offered
invariant majorities: (chose_stay -> chosen(stay)) and (chose_move -> some v: v != stay and chosen(v))
invariant choice: (chose_move -> offered) and (chose_stay and chose_move -> over)

# Shards:
invariant records: (doubt(n) or open(n) -> record(n)) and (past(n) -> over and not record(n))
invariant read: record(n) or past(n) -> named(n) and announced and (target(n) -> frozen)
invariant terms: announced -> record(S) or past(S)
invariant jobs: early(n) -> n = T and not retired or n = S and not frozen and (announced -> doubt(n))
invariant confirmations: confirmed(n) -> record(n) or past(n)
invariant freeze: frozen and source(n) and named(n) -> confirmed(n) and (record(n) or past(n))
invariant offer: offered and named(n) -> confirmed(n) and (record(n) or past(n)) and retired and not abandoned
invariant given_up: abandoned -> stays and (retired or not early(S) and not frozen)
invariant decision: (moves -> chose_move) and (stays -> acted and (chose_stay or abandoned))
invariant knowledge: (record(n) or past(n)) and not doubt(n) -> stays or moves and not owns(n)
invariant release: (acted -> stays or taken) and ((record(n) or past(n)) and not open(n) -> acted)
invariant owners: owns(n) -> source(n) and (named(n) or stays)
invariant storing: stored(n) -> imports(n) and copy(n) and (files(n) -> saved(n))
invariant importing: (imports(n) -> target(n)) and (saved(n) -> files(n))
invariant old_data: source(n) and named(n) and not taken and not source_wiped -> copy(n)
invariant data: target(n) and confirmed(n) and not stays -> (imports(n) -> copy(n)) and (target_wiped or copy(n) and (files(n) -> saved(n)))
invariant denial: gone -> taken or source_wiped
invariant settling: settled(n) -> named(n) and retired and (offered -> closed(n))
invariant nobody_asks: over -> announced and retired and closed(S) and (offered -> closed(n))

# Writes and epochs:
invariant forwarding: forwards(n) -> n = S and early(n)
invariant exporting: acked(S, k) and early(S) -> has(S, k) and (forwards(S) -> sent(k))
invariant exported: acked(S, k) and frozen and not stays -> sent(k)
invariant delivered: target(n) and has_read(n) and sent(k) -> received(n, k) and (has(n, k) or target_restarted or stays)
invariant rival_writes: acked(n, k) and n != S and not overruled(n, k) and not stays -> is_rival(n)
invariant rival_claims: claimed(n, x) and n != S and not withdrawn(n, x) and not stays -> is_rival(n)
invariant own_claims: claimed(S, x) -> knows(S, x)
invariant telling: told(e) -> frozen and (claimed(S, x) and not stays -> not e < x)
invariant outbidding: offered_at(e) -> frozen and (claimed(S, x) and not stays -> x < e)

goal "an outcome is chosen, or a voter knows it already":
    (some v: chosen(v)) or some n: some b: skips(n, b) and all c: not b < c
goal "the job has ended, and no record is left":
    (stays or taken) and all n: not early(n) and not record(n)
