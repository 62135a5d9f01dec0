# The two shards of one job: who accepts writes, who has the keys, and when records may go.
#
# No variable says which node is a master. Each node may act as one at any time, so this covers
# any election. The two actions `choose` are all that it assumes of `ballots`.

sort Node: n m
const S: Node                    # the master that exports
const T: Node                    # the master that imports
given source(Node)
given target(Node)
given named(Node)                # the terms name it. Other nodes of the two shards join later
given files(Node)                # it has snapshots or an append-only file
axiom source(S) and named(S) and target(T) and named(T)
axiom not (source(n) and target(n)) and (named(n) -> source(n) or target(n))

# In nodes.conf:
state record(Node)               # it has a record for its shard
state doubt(Node)                # the record has no outcome
state open(Node)                 # it has not acted on the outcome
state owns(Node)                 # it is of the source's shard, and has the slots there in its table
state past(Node)                 # it has forgotten the record
# In memory:
state early(Node)                # S has not frozen the slots, or T has not proposed the move
state imports(Node)              # its data has the import, as far as it knows
state stored(Node)               # it knows that its files have the snapshot

hidden copy(Node)                # the keys are in its memory
hidden saved(Node)               # the keys are in its files
hidden late_write                # between FROZEN and `stays`, the source's shard has accepted a write
hidden late_claim                # or has claimed the slots at a new epoch
hidden taken                     # a node of the target's shard has claimed the slots
hidden lost                      # the first such node did not have the keys

fact copied                      # SNAPSHOT-EOF, COPIED
fact announced                   # the terms exist
fact confirmed(Node)             # CONFIRMED
fact frozen                      # FROZEN, and the terms in the stream of T
fact offered                     # T has proposed the move
fact abandoned                   # T has not proposed it, and never will
fact retired                     # T proposes nothing more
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
define is_empty(n): named(n) and not files(n) and not copy(n) and not saved(n)
define feeds(n): stays or not doubt(n) and (not open(n) or acted)

initially
    set early(n) := n = S or n = T
    set owns(n) := source(n) and named(n)
    set copy(n) := source(n) and named(n)
    set saved(n) := source(n) and named(n) and files(n)

# ---- Up to the proposal

environment send_snapshot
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
action read_terms(n) on terms
    require named(n) and n != S and not record(n) and not past(n)
    require announced and (target(n) -> frozen)
    set record(n) := true, doubt(n) := true, open(n) := true
    tell confirmed(n) if source(n)

action confirm(n)
    require doubt(n) and (source(n) or stored(n))
    tell confirmed(n)

# FROZEN has the greatest epoch that S knows, and T proposes a greater one.
action freeze(n)
    require n = S and early(n) and all m: source(m) and named(m) -> confirmed(m)
    set early(n) := false
    tell frozen

action offer(n) on offer
    require n = T and early(n) and all m: target(m) and named(m) -> confirmed(m)
    set early(n) := false
    tell offered, retired

fair action give_up(n)
    require early(n)
    set early(n) := false
    tell abandoned, stays, acted, retired if n = T

# ---- The outcome. When voters have forgotten, they may choose a second one.

fair environment choose_stay
    assume announced and (over or not chose_move)
    tell chose_stay

environment choose_move
    assume offered and (over or not chose_stay)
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

# ---- Slots and keys

action write(n) on write
    require writes(n)
    set late_write := late_write or frozen and not stays

# It is elected, or takes a new epoch for another reason, and claims the slots at that epoch.
action raise_epoch(n) on new_epoch
    require owns(n) and (not doubt(n) or stays)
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
    set copy(n) := false

action end_import(n)
    require not open(n) or acted
    set imports(n) := false, stored(n) := false

action discard(n) on delete
    require target(n) and not imports(n) and (stays or not record(n) and not past(n))
    set copy(n) := false, saved(n) := false

# A crash or a power failure. A job ends first, by `give_up`.
action restart(n) on restart
    require not early(n)
    set imports(n) := false, stored(n) := false, copy(n) := saved(n)

action give_copy(n) on full_copy
    require feeds(n)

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

theorem one_outcome "a job has one outcome":
    not (stays and moves)
theorem one_writer "the two shards never both accept writes":
    (taken -> moves) and (moves and acted -> taken) and not (moves and writes(n))
theorem no_write_lost "after a move, each node of the target's shard has received each write and deletion":
    not late_write and (moves and target(n) and named(n) -> frozen and (record(n) or past(n)))
theorem keys_in_files "the keys are in all files of the source's shard, or in all of the target's":
    named(n) and files(n) and (source(n) and not taken or target(n) and moves) -> saved(n) and copy(n)
theorem last_copy "the slots are taken without keys only if a node of each shard has lost them for lack of files":
    lost -> (some n: source(n) and is_empty(n)) and (some n: target(n) and not files(n))
theorem no_key_back "a node that has forgotten a move has no old copy, in memory or in files":
    moves and source(n) and past(n) -> not copy(n) and not saved(n)
theorem no_later_claim "the source's shard never claims moved slots above the epoch that it has told":
    not late_claim

invariant records: (doubt(n) or open(n) -> record(n)) and (past(n) -> over and not record(n))
invariant read: record(n) or past(n) -> named(n) and announced and (target(n) -> frozen)
invariant terms: announced -> record(S) or past(S)
invariant jobs: early(n) -> n = T and not retired or n = S and not frozen and (announced -> doubt(n))
invariant confirmations: confirmed(n) -> record(n) or past(n)
invariant freeze: frozen and source(n) and named(n) -> confirmed(n) and (record(n) or past(n))
invariant offer: offered and named(n) -> confirmed(n) and (record(n) or past(n)) and retired and not abandoned
invariant given_up: abandoned -> stays and (retired or not early(S) and not frozen)
invariant choice: (chose_move -> offered) and (chose_stay and chose_move -> over)
invariant decision: (moves -> chose_move) and (stays -> acted and (chose_stay or abandoned))
invariant knowledge: (record(n) or past(n)) and not doubt(n) -> stays or moves and not owns(n)
invariant release: (acted -> stays or taken) and ((record(n) or past(n)) and not open(n) -> acted)
invariant owners: owns(n) -> source(n) and (named(n) or stays)
invariant storing: stored(n) -> imports(n) and copy(n) and (files(n) -> saved(n))
invariant importing: (imports(n) -> target(n)) and (saved(n) -> files(n))
invariant data: target(n) and confirmed(n) and not stays -> (imports(n) or files(n) -> copy(n)) and (files(n) -> saved(n))
invariant denial: gone -> taken or some n: source(n) and is_empty(n)
invariant settling: settled(n) -> named(n) and retired and (offered -> closed(n))
invariant nobody_asks: over -> announced and retired and closed(S) and (offered -> closed(n))

goal "the job has ended, and no record is left":
    (stays or taken) and all n: not early(n) and not record(n)
