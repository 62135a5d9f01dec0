//! Compares replies with Redis 8.8 and Valkey 9.1, and exchanges data with them in both directions.

use super::{REDIS, VALKEY, hashes, start_peer, write_hashes};
use crate::replication::{follow, start};
use crate::seed::seed_or;
use crate::support::folder::Folder;
use crate::support::{Dice, TestClient, field, wait_for};

/// Requests that both servers have. Each word in angle brackets is chosen by chance.
pub(crate) const COMMON: &str = "HSET <h> <f> 1; HDEL <h> <f>; HPEXPIREAT <h> <time> <NX|XX|GT|LT|> FIELDS 2 <f> <f>; HLEN <h>
    HPERSIST <h> FIELDS 2 <f> <f>; HEXPIRETIME <h> FIELDS 2 <f> <f>; HGETDEL <h> FIELDS 2 <f> <f>; HINCRBY <h> a 1
    HGETEX <h> PXAT <time> FIELDS 2 <f> <f>; HGETEX <h> <PERSIST|> FIELDS 1 <f>; HINCRBYFLOAT <h> b 0.5; COPY h1 h2 REPLACE
    HSETEX <h> <FNX|FXX|> PXAT <time> FIELDS 2 <f> 1 <f> 2; HSETEX <h> <KEEPTTL|> FIELDS 1 <f> 3; PEXPIRETIME <s>
    SET <s> <a|b> IFEQ <a|b> <GET|KEEPTTL|>; MSETEX 2 s1 a s2 b <NX|XX|> <KEEPTTL|>; MSETEX 1 <s> a PXAT 9999999999000";

pub(crate) const OF_VALKEY: &str = "DELIFEQ <s> <a|b>; GEOADD geo <n>.5 4<n>.5 m<n><n>; GEOSEARCH geo BYPOLYGON 3 0 4<n> <n> 40 9 49.<n> WITHDIST
    GEOSEARCHSTORE z geo BYPOLYGON 4 <n> 40 9 4<n> <n> 50 0 4<n> <ASC|>";

/// A replica of Redis itself differs from its master after XDELEX with DELREF of an entry that is gone, and
/// after ACKED with `~`. So these requests are left out.
pub(crate) const OF_REDIS: &str = "DELEX <s> <IFEQ|IFNE> <a|b>; DIGEST <s>; SET <s> <a|b> <IFDEQ|IFDNE> e6c632b61e964e1f; SET b<1|2|3> <n><n>
    BITOP <DIFF|DIFF1|ANDOR|ONE> bits b1 b2 b3; ZADD z<1|2> <n> <f>; <ZUNION|ZINTER>STORE z 2 z1 z2 WEIGHTS 2 3 AGGREGATE COUNT
    XADD x <new> f v; XADD x <new> f v; XADD x <new> f v; XADD x MAXLEN 1<n> <KEEPREF|DELREF|ACKED> <new> f v
    XGROUP CREATE x <g> 0 MKSTREAM; XREADGROUP GROUP <g> c COUNT 9 STREAMS x >; XACK x <g> <id> <id> <id> <id>; XPENDING x <g>
    XDELEX x <KEEPREF|ACKED|> IDS 2 <id> <id>; XACKDEL x <g> <KEEPREF|DELREF|ACKED> IDS 2 <id> <id>; XCLAIM x <g> c 100000 <id> JUSTID
    XTRIM x MINID <id> ACKED; XTRIM x MAXLEN <~|> <n> <KEEPREF|DELREF>; XNACK x <g> <SILENT|FAIL|FATAL> IDS 2 <id> <id> <FORCE|>";

/// Returns a request of this pattern. `last` is the last id of the stream.
pub(crate) fn request(pattern: &str, dice: &mut Dice, last: &mut usize) -> String {
    let mut parts = pattern.split('<');
    let mut request = parts.next().unwrap_or_default().to_owned();
    for (name, rest) in parts.filter_map(|part| part.split_once('>')) {
        *last += usize::from(name == "new");
        request += &match name {
            "h" | "s" | "g" => format!("{name}{}", 1 + dice.below(2)),
            "f" => dice.of(&["a", "b", "c", "d"]).to_owned(),
            "n" => dice.below(10).to_string(),
            "time" => dice.of(&["1", "9999999997500", "9999999998000", "9999999999000"]).to_owned(),
            "new" => format!("{last}-1"),
            "id" => format!("{}-1", last.saturating_sub(dice.below(12))),
            choices => dice.of(&choices.split('|').collect::<Vec<_>>()).to_owned(),
        };
        request += rest;
    }
    request.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Returns the data that the requests change.
fn state(client: &mut TestClient) -> Vec<String> {
    let reads = "HMGET h1 a b c d; HMGET h2 a b c d; HPEXPIRETIME h1 FIELDS 4 a b c d; HPEXPIRETIME h2 FIELDS 4 a b c d; \
                 MGET s1 s2 bits; ZRANGE z 0 -1 WITHSCORES; XRANGE x - +";
    let mut all: Vec<String> = reads.split("; ").map(|read| client.run(read)).collect();
    for group in ["g1", "g2"] {
        // The third word of a pending entry is its idle time.
        let pending = client.run(&format!("XPENDING x {group} - + 1000"));
        all.extend(
            pending.split(", ").enumerate().filter(|(i, _)| i % 4 != 2).map(|(_, word)| word.to_owned()),
        );
    }
    all
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn replies_are_equal_and_each_server_repeats_the_writes_of_the_other() {
    let seed = seed_or(1);
    for (variable, own) in [(REDIS, OF_REDIS), (VALKEY, OF_VALKEY)] {
        let folders = [Folder::empty(), Folder::empty()];
        let [real, real_replica] = folders.each_ref().map(|folder| start_peer(variable, folder, ""));
        let servers = [real, start(&[]), start(&[]), real_replica];
        let mut clients = servers.each_ref().map(|server| server.client());
        for master in 0..2 {
            assert_eq!(clients[master].run("CONFIG SET stream-node-max-entries 4"), "+OK");
            assert_eq!(clients[master + 2].run("CONFIG SET stream-node-max-entries 4"), "+OK");
            write_hashes(&mut clients[master]);
            follow(&mut clients[master + 2], &servers[master]);
        }
        let expected = hashes(&mut clients[0]);
        assert!(clients.iter_mut().all(|client| hashes(client) == expected), "{variable}: the dumps");
        let patterns: Vec<&str> = COMMON.split([';', '\n']).chain(own.split([';', '\n'])).collect();
        let (mut dice, mut last) = (Dice(seed), 0);
        for round in 0..40 {
            for _ in 0..100 {
                let request = request(dice.of(&patterns), &mut dice, &mut last);
                assert_eq!(
                    clients[1].run(&request),
                    clients[0].run(&request),
                    "{variable}, seed {seed}: {request}"
                );
            }
            assert_eq!([clients[0].run("WAIT 1 30000"), clients[1].run("WAIT 1 30000")], [":1", ":1"]);
            let expected = state(&mut clients[0]);
            for (i, client) in clients.iter_mut().enumerate() {
                assert_eq!(state(client), expected, "{variable}, seed {seed}, round {round}, server {i}");
            }
        }
        assert_eq!(field(&mut clients[2], "INFO", "unexpected_error_replies"), "0");
    }
}

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn expiring_fields_migrate_to_both_servers_and_back() {
    let server = start(&[]);
    let mut ours = server.client();
    write_hashes(&mut ours);
    let before = hashes(&mut ours);
    for variable in [REDIS, VALKEY] {
        let folder = Folder::empty();
        let peer = start_peer(variable, &folder, "--requirepass secret");
        let mut theirs = peer.client();
        assert_eq!(theirs.run("AUTH secret"), "+OK");
        let there = format!("MIGRATE 127.0.0.1 {}  0 60000 AUTH secret KEYS small large", peer.port);
        assert_eq!(ours.run(&there), "+OK", "{variable}");
        // MIGRATE sends the expiry of a key as a time to live, so the last reply may differ.
        assert!(hashes(&mut theirs)[..4] == before[..4], "{variable}");
        assert_eq!(
            theirs.run(&format!("MIGRATE 127.0.0.1 {}  0 60000 KEYS small large", server.port)),
            "+OK"
        );
        assert!(hashes(&mut ours)[..4] == before[..4], "{variable}");
    }
}

/// Writes with a number in place of `#`. Commas separate their words.
const WITH_NUMBERS: &str = "ZADD,z,#,m ZINCRBY,z,#,a ZUNIONSTORE,o,1,z,WEIGHTS,# ZREMRANGEBYSCORE,z,#,inf GEOADD,o,#,#,m \
    ZRANGESTORE,o,z,-inf,(#,BYSCORE INCRBYFLOAT,o,# SORT,l,STORE,o XDEL,x,# XDEL,x,1-# XTRIM,x,MINID,# XSETID,x,9-# \
    SETRANGE,o,#,x SETBIT,o,#0,1 BITFIELD,o,SET,u8,#0,1";

const NUMBERS: &str = "1,+1,01,-0, 1,\x0b1,1\0x,,1.,.5e1,1e400,1e-400,4e-324,infinity,2000000,0x10,-0X.8P+2,0x1.,0x0p99999999999, 0x1,\
    0x1.00000000000008,0x1.00000000000018,0x1.00000000000008000000000000000001,0x1.8p-1074,0x1p-1080,0x1p1023,0x1p1024";

#[test]
#[ignore = "needs Redis 8.8 in SLOTPROOF_REDIS8 and Valkey 9.1 in SLOTPROOF_VALKEY"]
fn a_replica_applies_whatever_its_master_accepts() {
    for variable in [REDIS, VALKEY] {
        let folder = Folder::empty();
        let servers = [start_peer(variable, &folder, ""), start(&["--proto-max-bulk-len", "1mb"])];
        let [mut master, mut replica] = servers.each_ref().map(|server| server.client());
        follow(&mut replica, &servers[0]);
        let names = "local all = '' for name in pairs(redis) do all = all .. ' ' .. name end return all";
        let names = master.run_args(&[b"EVAL", names.as_bytes(), b"0"]);
        assert!(names.contains(" REDIS_VERSION"), "{names}");
        let library = "FUNCTION,LOAD,REPLACE,#!lua name=l\nlocal f = {} f.function_name = 'f' \
                       f.callback = function() end redis.register_function(f) local value = redis.";
        let libraries =
            names.trim_matches('"').split_whitespace().map(|name| (format!("{library}{name}"), "1"));
        let writes =
            WITH_NUMBERS.split(' ').flat_map(|write| NUMBERS.split(',').map(|n| (write.replace('#', n), n)));
        let indexes = [i64::MAX, i64::MIN, i64::MIN + 1, 1 << 32, (1 << 32) - 2]
            .map(|n| (format!("LSET,l,{n},x"), "1"));
        for (write, number) in libraries.chain(writes).chain(indexes) {
            let list = format!("RPUSH,l,2,{number},0.5");
            for request in
                ["DEL,z,o,l,x", "ZADD,z,1,a,20,b", "XADD,x,1-0,f,v", "XADD,x,1-1,f,v", &list, &write]
            {
                master.run_args(&request.split(',').map(str::as_bytes).collect::<Vec<_>>());
            }
            wait_for("the write is repeated", || {
                field(&mut replica, "INFO replication", "master_repl_offset")
                    == field(&mut master, "INFO replication", "master_repl_offset")
            });
            assert_eq!(
                field(&mut replica, "INFO replication", "slave_unapplied_write"),
                "",
                "{variable}: {write:?} {number:?}"
            );
            for read in [
                "ZRANGE z 0 -1 WITHSCORES",
                "ZRANGE o 0 -1 WITHSCORES",
                "LRANGE o 0 -1",
                "LRANGE l 0 -1",
                "STRLEN o",
                "XLEN x",
            ] {
                // The servers write a score with different numbers of digits.
                let word = |word: &str| word.parse::<f64>().map_err(|_| word.to_owned());
                let [theirs, ours] = [&mut master, &mut replica]
                    .map(|it| it.run(read).split('"').map(word).collect::<Vec<_>>());
                assert_eq!(ours, theirs, "{variable}: {write:?} {number:?}");
            }
        }
    }
}
