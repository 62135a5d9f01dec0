//! What `audit` makes of the jobs that scripted nodes list.

use std::io;
use std::net::TcpListener;

use slotproof::admin::audit::{MigrationStatus, Report, audit};
use slotproof::admin::client::Access;

use super::slotproof_says;
use crate::support::says;
use crate::support::script::{Heard, bulk, scripted};

/// The time of all clocks, in seconds.
const NOW: u64 = 1_000_000;
const VALKEY: &str = "valkey_version:9.1.0";
const REDIS: &str = "redis_version:8.8.0";

fn id(node: usize) -> String {
    format!("{node:040x}")
}

fn map(texts: &[(&str, &str)], numbers: &[(&str, u64)]) -> String {
    let mut reply = format!("*{}\r\n", 2 * (texts.len() + numbers.len()));
    reply.extend(texts.iter().map(|(name, text)| bulk(name) + &bulk(text)));
    reply.extend(numbers.iter().map(|(name, n)| format!("{}:{n}\r\n", bulk(name))));
    reply
}

/// Returns a job of Valkey for slots 0 to 9 from node 0 to node 1, as the node `at` lists it. It has had
/// its state for `age` seconds.
fn job(name: &str, at: usize, state: &str, age: u64) -> (usize, String) {
    let (operation, from, to) = (if at == 0 { "EXPORT" } else { "IMPORT" }, id(0), id(1));
    let mut texts = vec![("name", name), ("operation", operation), ("slot_ranges", "0-9"), ("state", state)];
    texts.push(("message", if state == "failed" { "no \x1b[2J room" } else { "" }));
    if at < 3 {
        texts.extend([("source_node", &*from), ("target_node", &*to)]);
    }
    (at, map(&texts, &[("create_time", NOW - age), ("last_update_time", NOW - age), ("last_ack_time", NOW)]))
}

/// Like [`job`], for Redis.
fn task(at: usize, state: &str, retries: u64) -> (usize, String) {
    let (operation, from, to) = (if at == 0 { "migrate" } else { "import" }, id(0), id(1));
    let texts = [
        ("id", "a"),
        ("operation", operation),
        ("slots", "0-9"),
        ("state", state),
        ("source", &from),
        ("dest", &to),
    ];
    (at, map(&texts, &[("create_time", NOW * 1000), ("retries", retries)]))
}

/// Audits three masters and a replica of the second one, which list these jobs.
fn audited(server: &'static str, jobs: &[(usize, String)]) -> io::Result<Report> {
    let listeners = (0..4).map(|_| TcpListener::bind("127.0.0.1:0")).collect::<io::Result<Vec<_>>>()?;
    let ports = listeners.iter().map(|l| Ok(l.local_addr()?.port())).collect::<io::Result<Vec<_>>>()?;
    let roles = [
        "master - 0 0 1 connected 0-99",
        "master - 0 0 2 connected 100-199",
        "master - 0 0 3 connected 200-16383",
    ];
    for (me, listener) in listeners.into_iter().enumerate() {
        let line = |n: usize| {
            let role = roles.get(n).map_or(format!("slave {} 0 0 2 connected", id(1)), ToString::to_string);
            format!("{} 127.0.0.1:{}@1 {}{role}\n", id(n), ports[n], if n == me { "myself," } else { "" })
        };
        let view: String = (0..4).map(line).collect();
        let own: Vec<&str> = jobs.iter().filter(|(at, _)| *at == me).map(|(_, job)| &**job).collect();
        let listed = format!("*{}\r\n{}", own.len(), own.concat());
        scripted(listener, 'n', &Heard::default(), move |request, _| match request {
            "CLUSTER NODES" => bulk(&view),
            "CLUSTER INFO" => bulk("cluster_state:ok\r\n"),
            "INFO" => bulk(&format!("{server}\r\nserver_time_usec:{NOW}000000\r\nmaster_link_status:up\r\n")),
            "CLUSTER GETSLOTMIGRATIONS" if server == VALKEY => listed.clone(),
            "CLUSTER MIGRATION STATUS ALL" if server == REDIS => listed.clone(),
            _ => ":0\r\n".into(),
        });
    }
    Ok(audit(&format!("127.0.0.1:{}", ports[0]), &Access::default())?)
}

#[test]
#[ignore = "slow"]
fn jobs_are_judged_by_what_all_nodes_say() {
    use MigrationStatus::{Cancelled, Failed, Running, Stuck, Unconfirmed};
    let both = |source, target, age| vec![job("a", 0, source, age), job("a", 1, target, age)];
    let again = vec![job("b", 0, "snapshotting", 1), job("b", 1, "receiving-snapshot", 1)];
    let cases = [
        (VALKEY, both("snapshotting", "receiving-snapshot", 900), Some((Running, "is copying keys"))),
        (VALKEY, both("waiting-to-pause", "waiting-for-paused", 5), Some((Running, "is catching up"))),
        (VALKEY, both("waiting-to-pause", "waiting-for-paused", 900), Some((Stuck, "for 900 s"))),
        (VALKEY, both("failover-granted", "failed", 1), Some((Stuck, "it has ended at"))),
        (VALKEY, both("a-later-state", "a-later-state", 900), Some((Running, "a-later-state"))),
        (VALKEY, vec![job("a", 3, "occurring-on-primary", 1)], Some((Stuck, "its master does not run it"))),
        (VALKEY, both("failed", "failed", 900), Some((Failed, "failed, \"no ?[2J room\""))),
        (VALKEY, both("failed", "failed", 90_000), None),
        (VALKEY, [again, both("failed", "failed", 900)].concat(), Some((Running, "job b "))),
        (VALKEY, both("cancelled", "failed", 1), Some((Cancelled, "was cancelled"))),
        (VALKEY, both("failed", "success", 1), Some((Unconfirmed, "without the confirmation"))),
        (VALKEY, both("success", "success", 1), None),
        (
            REDIS,
            vec![task(0, "send-stream", 0), task(1, "wait-stream-eof", 1)],
            Some((Running, "send-stream")),
        ),
        (REDIS, vec![task(1, "failed", 7)], Some((Stuck, "after 8 failed attempts"))),
        (
            REDIS,
            vec![task(0, "failed", 0), task(1, "canceled", 0)],
            Some((Failed, "refuses CLUSTER SETSLOT")),
        ),
        (REDIS, vec![task(0, "completed", 0), task(0, "canceled", 0), task(1, "completed", 1)], None),
    ];
    // An audit that finds a fault reads again for three seconds.
    std::thread::scope(|scope| {
        for (server, jobs, wanted) in &cases {
            scope.spawn(move || {
                let audit = audited(server, jobs).expect("a report");
                let found: Vec<_> = audit.migrations.iter().map(|it| it.status).collect();
                assert_eq!(found, Vec::from_iter(wanted.map(|(status, _)| status)), "{audit}");
                assert!(
                    wanted.is_none_or(|(_, text)| audit.to_string().contains(text)),
                    "{wanted:?}: {audit}"
                );
                let kinds = audit.findings.iter().filter_map(|f| f.kind.strip_suffix("-migration"));
                let alarms = found.iter().filter(|status| !matches!(status, Running | Cancelled));
                assert!(kinds.eq(alarms.map(|status| format!("{status:?}").to_lowercase())), "{audit}");
            });
        }
        let audit = audited(VALKEY, &[(0, map(&[("name", "a")], &[]))]).expect("a report");
        assert!(audit.to_string().contains("a job whose fields make no sense"), "{audit}");
    });
}

#[test]
fn the_kinds_of_findings_are_explained() -> io::Result<()> {
    says(&slotproof_says(&["explain", "stuck-migration"])?.success()?, &["does not advance", "To do: "]);
    Ok(())
}
