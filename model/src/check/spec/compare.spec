# Restarted members compare their files: in one view, files that lose confirmed writes cost no answered one.
#
# `views.spec` assumes that a copy which keeps its name has all that it has confirmed. Here a copy can keep its
# name and lose any writes. It is in doubt then, and leads no ballot.

assumption "one member keeps its copy and all that it has confirmed"
assumption "files that go at least as far as others have all their writes"

sort Node: n m                   # the members
sort Write: w

const master: Node
const intact: Node

state has(Node, Write)
state restarted(Node)            # in nodes.conf. It confirms nothing more
state doubts(Node)               # in nodes.conf
hidden answered(Write)

fact sent(Write)
fact confirmed(Node, Write)
fact asks(Node)                  # ASK-REACH
fact lacks(Node, Node, Write)    # REACH, from the first node to the second
fact lost(Node)                  # its copy has lost its name

action execute(n, w)
    require n = master and not restarted(n)
    set has(n, w) := true
    tell sent(w)

environment receive(n, w)
    assume sent(w) and not restarted(n)
    set has(n, w) := true

action confirm(n, w)
    require has(n, w) and not restarted(n)
    tell confirmed(n, w)

action reply(n, w)
    require n = master and not restarted(n) and all m: confirmed(m, w)
    set answered(w) := true

action restart(n)
    set restarted(n) := true
    tell asks(n)

environment lose_unconfirmed(n, w)
    assume restarted(n) and not confirmed(n, w)
    set has(n, w) := false

environment cut(n, w)
    assume restarted(n) and n != intact
    set has(n, w) := false, doubts(n) := true

environment lose_name(n)
    assume n != intact
    tell lost(n)

# A running replica can still get a write, and a running master can still answer it.
action report(m, n, w)
    require asks(n) and not has(m, w)
    require restarted(m) or m = master or n = master
    tell lacks(m, n, w)

action end_doubt(n)
    require all m: all w: m = n or lost(m) or has(n, w) or lacks(m, n, w)
    set doubts(n) := false

theorem longest_file "a member that may lead a ballot has each answered write":
    answered(w) and not doubts(n) -> has(n, w)

invariant stream: (has(n, w) or confirmed(n, w) -> sent(w)) and (sent(w) -> has(master, w) or restarted(master))
invariant asking: asks(n) -> restarted(n)
invariant gate: answered(w) -> confirmed(n, w)
invariant whole: not lost(intact) and not doubts(intact)

# A write can never be answered once a member has restarted without confirming it, or the master without answering it.
invariant reported: lacks(intact, n, w) ->
    restarted(master) and not answered(w) or restarted(intact) and not confirmed(intact, w) or restarted(n) and not confirmed(n, w)
invariant kept: confirmed(n, w) and not has(n, w) and not doubts(n) -> n != intact and
    (restarted(master) and not answered(w) or restarted(intact) and not confirmed(intact, w))
