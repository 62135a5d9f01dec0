//! Data whose samples mislead about its size.

use super::*;

/// Makes the target a cache with this number of free bytes.
fn leave_free(cluster: &Cluster, bytes: u64) -> io::Result<()> {
    let used: u64 = field(&cluster.nodes[1], "used_memory")?.parse().map_err(io::Error::other)?;
    cluster.nodes[1]
        .ask(&format!("CONFIG SET maxmemory-policy allkeys-lru maxmemory {}", used + bytes))
        .map(drop)
}

#[test]
#[ignore = "needs Redis 8.8 and Valkey 9.1"]
fn one_long_field_among_many_counts_exactly_once() -> io::Result<()> {
    let (short, long) = (String::from_iter((0..2000).map(|n| format!(" f{n} 1"))), "x".repeat(1_000_000));
    for program in servers() {
        let cluster = cluster(&program, &[], &[])?;
        write(&cluster.nodes[0], (0..10).map(|n| format!("HSET {{06S}}{n} body {long}{short}")))?;
        leave_free(&cluster, 6_000_000)?;
        for method in METHODS {
            let out = reshard(&cluster, "0", method, "--accept-crashes")?;
            has_moved_nothing(&cluster, &out, "the keys need about 1")?;
        }
    }
    Ok(())
}

#[test]
#[ignore = "long: 30 s"]
fn a_large_key_that_the_sample_misses_is_measured_before_its_slot_opens() -> io::Result<()> {
    for program in servers() {
        let cluster = cluster(&program, &[], &["--cluster-node-timeout", "60000"])?;
        let source = &cluster.nodes[0];
        write(source, (0..101_000).map(|n| format!("SET {{06S}}{n} v")))?;
        let Value::Array(keys) = source.ask("CLUSTER GETKEYSINSLOT 0 101000")? else { panic!("no list") };
        source.ask(&format!("SETRANGE {} 30000000 x", keys[100_999].text().unwrap_or_default()))?;
        leave_free(&cluster, 20_000_000)?;
        for method in METHODS {
            has_moved_nothing(&cluster, &reshard(&cluster, "0", method, "--accept-crashes")?, "memory")?;
            assert_eq!(field(&cluster.nodes[1], "evicted_keys")?, "0");
        }
    }
    Ok(())
}
