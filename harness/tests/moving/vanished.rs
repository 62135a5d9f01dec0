//! A source that stops without closing its connections. The tool's own time limits are a day here.

use std::sync::mpsc;
use std::time::Duration;
use std::{fmt, thread};

use slotproof::admin;
use slotproof::admin::client::Access;
use slotproof::admin::manager::{Console, Progress, is_doubt};
use slotproof::admin::operate::move_slots;
use slotproof::admin::planner::{MoveOptions, PlanFirst};
use slotproof::lab::cluster::wait_for;

use super::*;
use crate::support::LIMIT;

const TIMEOUT: [&str; 2] = ["--cluster-node-timeout", "2000"];

/// A console that stops a node after the first batch.
struct Stopping<'a>(Option<&'a Node>);

impl Console for Stopping<'_> {
    fn say(&mut self, _: fmt::Arguments<'_>) {}

    fn ask(&mut self, _: &str) -> io::Result<String> {
        Ok("yes".into())
    }

    fn progress(&mut self, at: &Progress<'_>) {
        self.0.take_if(|_| at.keys > 0).into_iter().for_each(|node| node.pause().expect("a signal"));
    }

    fn stopped(&mut self) -> bool {
        false
    }
}

/// Moves 30 keys, and runs `meanwhile`. The inner result is that of the move.
fn stopped_move(
    cluster: &Cluster,
    meanwhile: impl FnOnce() -> io::Result<()>,
) -> io::Result<admin::Result<()>> {
    let (source, to) = (&cluster.nodes[0], cluster.nodes[1].address());
    write(source, (0..30).map(|n| format!("SET {{06S}}{n} v")))?;
    wait_for("the replicas have the keys", || {
        Ok(cluster.nodes[3..].iter().all(|it| it.ask("DBSIZE").is_ok_and(|keys| keys == Value::Int(30))))
    })?;
    let mut options = MoveOptions::default();
    (options.plan_first, options.pipeline) = (PlanFirst::Nothing, Some(10));
    let access = Access { patience: Duration::from_secs(86_400), ..Access::default() };
    let (sender, result) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(|| {
            sender.send(move_slots(&mut Stopping(Some(source)), &to, &access, (&[0], &to), &options))
        });
        let ended = meanwhile().and_then(|()| result.recv_timeout(LIMIT).map_err(io::Error::other));
        source.resume().and(ended)
    })
}

#[test]
#[ignore = "needs Redis 8.8 and Valkey 9.1"]
fn a_move_goes_on_with_the_successor_of_a_stopped_source() -> io::Result<()> {
    for program in servers() {
        let cluster = cluster(&program, &[0], &TIMEOUT)?;
        let error = stopped_move(&cluster, || Ok(()))?.unwrap_err();
        assert!(is_doubt(&error), "{program:?}: {error}");
        assert_eq!(cluster.nodes[1].ask("DBSIZE")?, Value::Int(30));
    }
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_stopped_source_without_a_replica_ends_the_move() -> io::Result<()> {
    let error = stopped_move(&cluster(&valkey(), &[], &TIMEOUT)?, || Ok(()))?.unwrap_err();
    assert!(!is_doubt(&error) && error.to_string().contains("no reply in time"), "{error}");
    Ok(())
}

#[test]
#[ignore = "needs Valkey 9.1"]
fn a_source_that_may_be_busy_with_a_large_key_is_awaited() -> io::Result<()> {
    let cluster = cluster(&valkey(), &[], &[TIMEOUT, ["--cluster-require-full-coverage", "no"]].concat())?;
    cluster.nodes[0].ask("SETRANGE {b} 100000000 x")?;
    let silent_since =
        |view: String| view.lines().find(|it| it.contains("fail"))?.split(' ').nth(4)?.parse::<u64>().ok();
    stopped_move(&cluster, || {
        // A source with small keys is given up after 21 s.
        for silence_ms in [13_000, 26_000] {
            wait_for("the source has been silent for long", || {
                let now_us: u64 =
                    field(&cluster.nodes[2], "server_time_usec")?.parse().map_err(io::Error::other)?;
                let since_ms = cluster.nodes[2].ask("CLUSTER NODES")?.text().and_then(silent_since);
                Ok(since_ms.is_some_and(|since_ms| now_us / 1000 > since_ms + silence_ms))
            })?;
        }
        cluster.nodes[0].resume()
    })??;
    Ok(())
}
