//! Tests that a server gives back the memory that it no longer needs.

use crate::support::folder::Folder;
use crate::support::{TestServer, info, wait_for};

#[test]
#[cfg_attr(all(target_os = "linux", target_env = "gnu"), ignore = "slow")]
#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), ignore = "needs Linux with glibc")]
fn memory_returns_to_the_system_after_scattered_deletions_and_a_flush() {
    let server = TestServer::start(&[]);
    let mut client = server.client();
    let fill = b"for n = 1, 40000 do local v = string.rep('v', n % 600) \
        redis.call('SET', 's' .. n, v) redis.call('HSET', 'h' .. n, 'f', v) redis.call('HSET', 'large', n, v) end return 1";
    let thin = b"for n = 1, 40000 do if n % 7 > 0 then \
        redis.call('DEL', 's' .. n, 'h' .. n) redis.call('HDEL', 'large', n) end end return 1";
    for deletion in [&[&b"EVAL"[..], thin, b"0"][..], &[b"FLUSHALL", b"ASYNC"]] {
        assert_eq!(client.run_args(&[b"EVAL", fill, b"0"]), ":1");
        let (used, resident) = (info(&mut client, "used_memory"), info(&mut client, "used_memory_rss"));
        assert!(!client.run_args(deletion).starts_with('-'));
        wait_for("the system has the memory", || {
            info(&mut client, "used_memory_rss") < resident - used * 3 / 5
        });
    }
}

#[test]
#[cfg_attr(all(target_os = "linux", target_env = "gnu"), ignore = "slow")]
#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), ignore = "needs Linux with glibc")]
fn activedefrag_stops_the_defragmentation_and_info_shows_it() {
    let server = TestServer::start(&["--activedefrag", "no"]);
    let mut client = server.client();
    let fill = b"for n = 1, 40000 do redis.call('SET', n, string.rep('v', n % 600)) end \
        redis.call('SET', 'long', string.rep('v', 2^22)) return 1";
    let thin = b"for n = 1, 40000 do if n % 7 > 0 then redis.call('DEL', n) end end return 1";
    assert_eq!([&fill[..], thin].map(|it| client.run_args(&[b"EVAL", it, b"0"])), [":1"; 2]);
    let resident = info(&mut client, "used_memory_rss");
    assert_eq!([client.run("DEL long"), client.run("MEMORY PURGE")], [":1", "+OK"]);
    wait_for("the free pages are gone", || info(&mut client, "used_memory_rss") < resident - (1 << 21));
    assert_eq!(["active_defrag_hits", "active_defrag_running"].map(|it| info(&mut client, it)), [0; 2]);
    assert_eq!(client.run("CONFIG SET activedefrag yes"), "+OK");
    wait_for("keys have moved", || info(&mut client, "active_defrag_hits") > 1000);
    wait_for("it has ended", || info(&mut client, "active_defrag_running") == 0);
}

/// A master that frees millions of keys itself is silent for so long that its replica takes over.
#[test]
fn another_thread_frees_flushed_keys_and_the_reply_waits_for_it() {
    let folder = Folder::empty();
    let server = folder.start("--enable-debug-command yes --lazyfree-lazy-user-flush no");
    let mut client = server.client();
    for (save, flush) in [("", "FLUSHALL"), ("", "FLUSHDB"), ("", "FLUSHALL SYNC"), ("3600 1", "FLUSHALL")] {
        assert_eq!(client.run_args(&[b"CONFIG", b"SET", b"save", save.as_bytes()]), "+OK");
        assert_eq!([client.run("CONFIG RESETSTAT"), client.run("DEBUG POPULATE 20000 k 500")], ["+OK"; 2]);
        let used = info(&mut client, "used_memory");
        assert_eq!(client.run(flush), "+OK");
        assert_eq!(info(&mut client, "lazyfreed_objects"), 20_000, "{flush}");
        assert!(info(&mut client, "used_memory") < used - 20_000 * 500, "{flush}");
    }
}

/// The allocator does not split a gap that is only 16 bytes too large.
#[test]
#[cfg_attr(all(target_os = "linux", target_env = "gnu"), ignore = "slow")]
#[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), ignore = "needs Linux with glibc")]
fn memory_returns_although_some_gaps_are_a_little_larger_than_the_values() {
    let server = TestServer::start(&[]);
    let mut client = server.client();
    let fill = b"for n = 100000, 199999 do local is_odd = n < 102000 and n % 2 > 0 \
        redis.call('SET', '{a}' .. n, string.rep('v', is_odd and 216 or 200)) end return 1";
    let thin = b"for n = 100000, 199999 do if n % (n < 102000 and 2 or 12) > 0 then \
        redis.call('DEL', '{a}' .. n) end end return 1";
    assert_eq!(client.run_args(&[b"EVAL", fill, b"0"]), ":1");
    let (used, resident) = (info(&mut client, "used_memory"), info(&mut client, "used_memory_rss"));
    assert_eq!(client.run_args(&[b"EVAL", thin, b"0"]), ":1");
    wait_for("the system has the memory", || info(&mut client, "used_memory_rss") < resident - used / 2);
}

#[test]
fn idle_connections_keep_no_large_buffers() {
    const CLIENTS: usize = 40;
    for options in [["--io-threads", "1"], ["--io-threads", "2"], ["--io-uring", "no"]] {
        let server = TestServer::start(&options);
        let mut observer = server.client();
        assert_eq!(observer.run("SETRANGE k 49999 v"), ":50000");
        let used_client = || {
            let mut client = server.client();
            assert_eq!(client.run(&format!("EXISTS{}", " k".repeat(900))), ":900");
            client.send(&[b"GET", b"k"]);
            assert_eq!(client.bulk().map(|value| value.len()), Some(50_000));
            client
        };
        let _first = [used_client(), used_client()];
        let before = info(&mut observer, "used_memory");
        let _pool = [(); CLIENTS].map(|()| used_client());
        wait_for("the buffers are freed", || info(&mut observer, "used_memory") < before + CLIENTS * 8000);
    }
}

#[test]
fn writes_behind_a_flush_find_room_although_the_old_keys_are_not_freed_yet() {
    let server = TestServer::start(&["--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"]);
    let mut client = server.client();
    let fill = b"for n = 1, 40000 do redis.call('SET', n, string.rep('v', 150)) end return 1";
    assert_eq!(client.run_args(&[b"EVAL", fill, b"0"]), ":1");
    wait_for("the keys fit", || info(&mut client, "used_memory") <= (8 << 20) + (1 << 17));
    client.send_raw(
        ("FLUSHALL\r\n".to_owned() + &String::from_iter((0..100).map(|n| format!("SET k{n} v\r\n"))))
            .as_bytes(),
    );
    assert!((0..=100).all(|_| client.reply() == "+OK"));
    assert_eq!(client.run("DBSIZE"), ":100");
}
