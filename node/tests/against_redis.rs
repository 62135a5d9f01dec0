//! Sends equal requests to this server and to the installed redis-server. Replies and error texts
//! must be equal.

use crate::support::TestServer;

/// Runs lines on both servers, in RESP2 or RESP3, and compares the replies.
fn compare(hello: &str, script: &str) {
    let options = ["--enable-debug-command", "yes", "--latency-monitor-threshold", "0"];
    let (ours, theirs) = (TestServer::start(&options), TestServer::start_redis(&options));
    let (mut ours, mut theirs) = (ours.client(), theirs.client());
    ours.run(hello);
    theirs.run(hello);
    let lines = script.lines().map(str::trim).filter(|line| !line.is_empty());
    for line in lines {
        assert_eq!(ours.run(line), theirs.run(line), "{line}");
    }
}

const STRINGS: &str = "
    SET k hello
    APPEND k -world
    APPEND new x
    STRLEN k
    GETRANGE k 0 4
    SUBSTR k -5 -1
    SETRANGE k 20 x
    GET k
    SETRANGE k -1 x
    SETRANGE k 536870912 x
    SETBIT b 7 1
    SETBIT b 7 2
    SETBIT b -1 1
    SETBIT b 4294967296 1
    GETBIT b 7
    GETBIT b 100
    GETBIT b x
    SET bits foobar
    BITCOUNT bits
    BITCOUNT bits 0 0
    BITCOUNT bits 1 1 BYTE
    BITCOUNT bits 5 30 BIT
    BITCOUNT bits 5 30 FOO
    BITCOUNT bits 5
    BITCOUNT missing 1
    BITPOS bits 1
    BITPOS bits 0 2
    BITPOS bits 1 7 15 BIT
    BITPOS bits 2
    BITPOS missing 1
    BITPOS missing 0
    SET ones \u{7f}
    BITOP AND d bits b
    BITOP XOR d bits b
    BITOP NOT d bits
    BITOP NOT d bits b
    BITOP FOO d bits
    GET d
    BITFIELD f INCRBY i5 100 1 GET u4 0
    BITFIELD f SET u8 0 255 GET u8 0 INCRBY u8 0 1
    BITFIELD f OVERFLOW SAT INCRBY u8 0 300 OVERFLOW FAIL INCRBY u8 0 1
    BITFIELD f OVERFLOW SAT INCRBY i8 #1 -300
    BITFIELD sat OVERFLOW SAT SET i8 0 -9223372036854775681 SET i8 0 -9223372036854775680 GET i8 0
    BITFIELD f SET i64 0 -1 GET i64 0
    BITFIELD f GET u64 0
    BITFIELD f OVERFLOW x GET u8 0
    BITFIELD f SET u8 0
    BITFIELD_RO f GET u8 0
    BITFIELD_RO f SET u8 0 1
    INCRBYFLOAT n 10.5
    INCRBYFLOAT n 0.1
    INCRBYFLOAT n 5.0e3
    INCRBYFLOAT n abc
    INCRBYFLOAT n inf
    INCRBYFLOAT k 1
    SET big 1e30
    INCRBYFLOAT big 1
    INCR n
    SET i 9223372036854775807
    INCR i
    DECRBY i -9223372036854775808
    MSETNX a 1 b 2
    MSETNX x 1 y 2
    MSET a
    GETEX x EX 0
    GETEX x PERSIST
    GETEX x EX 100
    GETEX x EX a
    GETEX x FOO
    LPUSH list a
    GETEX list EX 0
    GETEX missing EX 0
    GETEX missing EX x
    GETDEL x
    GETSET y 3
    SET s1 ohmytext
    SET s2 mynewtext
    LCS s1 s2
    LCS s1 s2 LEN
    LCS s1 s2 IDX
    LCS s1 s2 IDX MINMATCHLEN 4 WITHMATCHLEN
    LCS s1 s2 IDX LEN
    LCS s1 missing
    LCS s1 s2 FOO
    SET k v EX 10 PX 10
    SET k v EX -1
    SET k v EX x
    SET k v NX XX
    SET k v KEEPTTL EX 1
    SET k v XX GET
    SETEX k 0 v
    PSETEX k x v
";

const KEYS: &str = "
    SET a 1
    RENAME a b
    RENAME a b
    RENAME b b
    RENAMENX b c
    SET d 1
    RENAMENX c d
    COPY c e
    COPY c e
    COPY c e REPLACE
    COPY c c
    COPY c c DB 3
    COPY c x DB 99
    COPY c x DB y
    COPY c x DB 99999999999
    MOVE c 99999999999
    SELECT 99999999999
    COPY c x FOO
    MOVE c 3
    MOVE c 0
    MOVE d 99
    MOVE d x
    MOVE d 0
    SWAPDB 0 3
    SWAPDB 0 x
    SWAPDB x 0
    SWAPDB 0 99
    SELECT 3
    SELECT 99
    SELECT x
    EXISTS a b c d e
    TOUCH a b c d e
    EXPIRE e 100 NX
    EXPIRE e 10 GT
    EXPIRE e 1000 LT
    EXPIRE e 10 XX LT
    EXPIRE e 10 NX GT
    EXPIRE e 10 GT LT
    EXPIRE e 10 FOO
    EXPIRE e 9223372036854775807
    EXPIRE e x
    PERSIST e
    EXPIREAT e 33177117420
    EXPIRETIME e
    PEXPIRETIME e
    TTL missing
    PTTL missing
    EXPIRE e -1
    EXISTS e
    OBJECT ENCODING d
    OBJECT REFCOUNT d
    OBJECT FREQ d
    MULTI
    TOUCH d
    OBJECT IDLETIME d
    EXEC
    OBJECT IDLETIME missing
    OBJECT FOO d
    OBJECT ENCODING
    SCAN 0 COUNT 0
    SCAN 0 COUNT x
    SCAN 0 FOO
    SCAN abc
    SCAN -1 MATCH nothing
    SCAN +1 MATCH nothing
    SCAN -
    SCAN 18446744073709551616
    HSCAN d -1
    ZCOUNT missing 1e400 (1e400
    RANDOMKEY x
    WAIT 0 0
    WAIT x 0
    WAIT 0 x
    WAIT 0 -1
    FLUSHDB SYNC
    FLUSHALL FOO
    DBSIZE
    DBSIZE x
    WATCH k
    MULTI
    WATCH k
    MULTI
    SET k v
    EXEC
    UNWATCH
    EXEC
    DISCARD
    MULTI
    NOSUCH
    EXEC
    MULTI
    SHUTDOWN
    DISCARD
";

const SERVER: &str = "
    PING
    PING a b c
    ECHO
    HELLO 4
    HELLO x
    HELLO 2 FOO
    HELLO 3 AUTH a
    AUTH x
    AUTH a b c
    CLIENT
    CLIENT FOO
    CLIENT GETNAME
    CLIENT SETNAME a\u{1}
    CLIENT NO-EVICT foo
    CLIENT REPLY foo
    CLIENT KILL 1.2.3.4:5
    CLIENT KILL ID 0
    CLIENT KILL ID 99999
    CLIENT KILL TYPE foo
    CLIENT KILL FOO bar
    CLIENT LIST TYPE foo
    CLIENT LIST ID x
    CLIENT LIST TYPE pubsub
    CLIENT PAUSE x
    CLIENT PAUSE -1
    CLIENT PAUSE 0 FOO
    CLIENT UNPAUSE
    CLIENT UNBLOCK x
    CLIENT UNBLOCK 99999
    CLIENT UNBLOCK 99999 FOO
    CLIENT TRACKING off
    CLIENT TRACKINGINFO
    CLIENT GETREDIR
    CLIENT CACHING yes
    CONFIG
    CONFIG FOO
    CONFIG GET
    CONFIG GET maxmemory
    CONFIG GET nosuch
    CONFIG SET maxmemory
    CONFIG SET nosuch 1
    CONFIG SET maxmemory x
    CONFIG SET maxmemory 1mb maxmemory 2mb
    CONFIG SET maxmemory 0 hz x
    CONFIG SET maxmemory-policy foo
    CONFIG SET appendonly maybe
    CONFIG SET daemonize yes
    CONFIG SET save x
    CONFIG SET client-output-buffer-limit normal
    CONFIG SET client-output-buffer-limit foo
    CONFIG GET client-output-buffer-limit
    CONFIG REWRITE
    CONFIG RESETSTAT
    COMMAND COUNT x
    COMMAND FOO
    COMMAND INFO nosuch
    COMMAND INFO get mget config|get rename bitop copy spublish watch
    COMMAND GETKEYS mset a 1 b 2
    COMMAND GETKEYS ping x
    COMMAND GETKEYS get a b
    COMMAND GETKEYS nosuch x
    COMMAND GETKEYS publish c m
    COMMAND GETKEYSANDFLAGS rename a b
    COMMAND GETKEYSANDFLAGS copy a b
    COMMAND GETKEYSANDFLAGS set a b get
    COMMAND LIST FILTERBY foo
    COMMAND LIST FILTERBY pattern xx*
    SLOWLOG
    SLOWLOG FOO
    SLOWLOG RESET
    SLOWLOG LEN
    SLOWLOG GET
    SLOWLOG GET x
    SLOWLOG GET -2
    LATENCY LATEST
    LATENCY HISTORY command
    LATENCY RESET
    LATENCY FOO
    LATENCY GRAPH command
    MEMORY USAGE missing
    MEMORY USAGE k SAMPLES
    MEMORY USAGE k SAMPLES x
    MEMORY FOO
    PUBLISH c m
    SPUBLISH c m
    PUBSUB CHANNELS
    PUBSUB NUMSUB a b
    PUBSUB NUMPAT
    PUBSUB SHARDCHANNELS
    PUBSUB SHARDNUMSUB a
    PUBSUB FOO
    PUBSUB NUMPAT x
    CLUSTER INFO
    READONLY
    ASKING
    RESET
    DEBUG FOO
    DEBUG SLEEP 0
    DEBUG SET-ACTIVE-EXPIRE 1
    ROLE
    TIME x
    GET
    NOSUCH with some args
    SUBSCRIBE a b
    GET k
    PING
    PING x
    UNSUBSCRIBE a
";

/// Details that only a comparison with Redis shows: repeated options, EXEC that is refused, and
/// numbers out of range.
const ODDITIES: &str = "
    SET k v EX 10 EX 20
    SET k v PX 10000 PX 20000 GET
    SET k v EX x EX 20
    SET k v EX 10 PX 10000
    SET k v EXAT 99999999999 EXAT 99999999999
    SET k v EX 10 KEEPTTL
    GETEX k PERSIST PERSIST
    GETEX k EX 10 EX 20
    GETEX k EX 10 PERSIST
    GETEX k PERSIST EX 10
    GETEX k EX 10 EXAT 99999999999
    GETEX k KEEPTTL
    RESTORE r 0 x IDLETIME 1 FREQ 2
    RESTORE r 0 x FREQ 1 IDLETIME 2
    RESTORE r 0 x FREQ 1 FREQ 2
    MEMORY USAGE none SAMPLES 1 SAMPLES 2
    MEMORY USAGE none SAMPLES 1 SAMPLES -2
    MEMORY USAGE none SAMPLES 1 SAMPLES
    MEMORY USAGE none SAMPLES x SAMPLES
    MEMORY USAGE none SAMPLES 1 x
    CLIENT LIST ID 0
    CLIENT LIST ID 0 -3
    CLIENT LIST ID x
    SLOWLOG Get 1 2
    CONFIG SET hz 100000
    CONFIG GET hz
    CONFIG SET hz 0
    CONFIG GET hz
    COMMAND GETKEYSANDFLAGS bitfield a
    COMMAND GETKEYSANDFLAGS bitfield a GET u8 0 OVERFLOW sat GET u8 8
    COMMAND GETKEYSANDFLAGS bitfield a GET u8 0 INCRBY u8 0 1
    COMMAND GETKEYSANDFLAGS bitfield a GET u8
    COMMAND GETKEYSANDFLAGS bitfield a x
    DEBUG PROTOCOL push
    EXEC x
    MULTI
    EXEC x
    EXEC
    MULTI
    MONITOR
    EXEC
    MULTI
    PING
    FOO
    EXEC
    CONFIG SET requirepass p
    RESET
    EXEC
    HELLO 3
    AUTH p
    DEBUG QUICKLIST-PACKED-THRESHOLD 2b
    DEBUG QUICKLIST-PACKED-THRESHOLD 4gb
    DEBUG QUICKLIST-PACKED-THRESHOLD x
    SRANDMEMBER none -3000000000
    SRANDMEMBER none -9223372036854775807
    SRANDMEMBER none -9223372036854775808
    HRANDFIELD none -3000000000
    HRANDFIELD none -4611686018427387905 WITHVALUES
    HRANDFIELD none -4611686018427387903 WITHVALUES
    ZRANDMEMBER none -9223372036854775807
    ZRANDMEMBER none -4611686018427387905 WITHSCORES
    CLIENT TRACKING foo
    CLIENT TRACKING on foo
    CLIENT TRACKING off foo
    CLIENT TRACKING off BCAST NOLOOP
    CLIENT TRACKING off REDIRECT
    CLIENT TRACKING off PREFIX
    CLIENT TRACKING off PREFIX x OPTIN
    CLIENT TRACKING on REDIRECT x
    CLIENT TRACKING on REDIRECT 99999
    CLIENT TRACKING on REDIRECT -1
    CONFIG SET bind 1.2.3.4.5
    CONFIG GET bind
    PING
";

#[test]
#[ignore = "needs redis-server"]
fn replies_are_equal() {
    for hello in ["HELLO 2", "HELLO 3"] {
        compare(hello, STRINGS);
        compare(hello, KEYS);
        compare(hello, ODDITIES);
    }
    compare("HELLO 2", &SERVER.lines().filter(|l| !l.contains("SUBSCRIBE a")).collect::<Vec<_>>().join("\n"));
}
