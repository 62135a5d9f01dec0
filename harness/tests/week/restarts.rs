//! The ordinary cluster loses no write when all its nodes are killed, or when they get a new release.

use std::io;

use slotproof::lab::cluster::{Node, Program};

use super::application::Application;
use super::{SMALL, Site, change, is_master};
use crate::support::slotproof;

/// Kills all nodes while the client writes, and starts them in this order.
fn survives_an_outage(site: &mut Site, application: &Application, order: [usize; 6]) -> io::Result<()> {
    // A replica ends first, so that none is elected.
    let (masters, replicas): (Vec<&mut Node>, Vec<_>) =
        site.cluster.nodes.iter_mut().partition(|it| is_master(it).expect("its role"));
    replicas.into_iter().for_each(Node::kill);
    application.check()?;
    masters.into_iter().for_each(Node::kill);
    order.into_iter().try_for_each(|at| site.cluster.nodes[at].restart())?;
    site.await_health()?;
    application.check()?;
    SMALL.verify(&mut site.client()?)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_default_cluster_keeps_each_write_when_all_nodes_are_killed() -> io::Result<()> {
    let mut site = Site::create(&slotproof(), &[])?;
    SMALL.write(&mut site.client()?)?;
    let application = Application::start(site.client()?);
    survives_an_outage(&mut site, &application, [0, 1, 2, 3, 4, 5])?;
    survives_an_outage(&mut site, &application, [5, 4, 3, 2, 1, 0])
}

/// A replica gets no writes while it waits for a dump, and could be elected without them.
#[test]
#[cfg_attr(target_os = "linux", ignore = "slow")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_clean_restart_continues_the_stream_and_a_crash_delays_no_dump() -> io::Result<()> {
    let mut site = Site::create(&slotproof(), &["--repl-ping-replica-period", "3600"])?;
    let application = Application::start(site.client()?);
    let name = site.cluster.nodes[0].id()?;
    let follows = |node: &Node| {
        node.view().is_ok_and(|all| all.iter().any(|it| it.flags.contains("myself") && it.master == name))
    };
    site.await_health()?;
    let replica = site.cluster.nodes.iter().position(follows).expect("its replica");
    for at in [0, replica] {
        application.check()?;
        assert!(site.cluster.nodes[at].terminate()?.success());
        site.cluster.nodes[at].restart()?;
        site.await_health()?;
        let stats = site.cluster.nodes[0].ask("INFO stats")?.text().unwrap_or_default();
        assert!(stats.contains("sync_full:0"), "{}", site.cluster.nodes[at].log()?);
    }
    site.cluster.nodes[replica].kill();
    application.check()?;
    [0, replica].into_iter().try_for_each(|at| site.cluster.nodes[at].restart())?;
    site.await_health()?;
    let log = site.cluster.nodes[0].log()?;
    assert!(log.contains("Starting BGSAVE") && !log.contains("Delay next BGSAVE"), "{log}");
    application.check().map(drop)
}

/// Follows "Upgrade a running cluster" of the manual.
fn upgraded(options: &[&str]) -> io::Result<(Site, Application)> {
    let old = std::env::var("SLOTPROOF_RELEASE_58CE8BCE").expect("scripts/build-releases sets it");
    let mut site = Site::create(&Program::Slotproof(old.into(), vec!["node".into()]), options)?;
    SMALL.write(&mut site.client()?)?;
    let application = Application::start(site.client()?);
    let replicas =
        Vec::from_iter((0..6).filter(|at| !is_master(&site.cluster.nodes[*at]).expect("its role")));
    for at in replicas.iter().copied().chain((0..6).filter(|at| !replicas.contains(at))) {
        if is_master(&site.cluster.nodes[at])? {
            let (name, view) = (site.cluster.nodes[at].id()?, site.cluster.nodes[at].view()?);
            let replica = view.iter().find(|it| it.master == name).expect("its replica");
            change(&format!("failover {}", replica.address.split('@').next().expect("an address")))?;
        }
        assert!(site.cluster.nodes[at].terminate()?.success());
        site.cluster.nodes[at].restart_as(&slotproof())?;
        site.await_audit(" --fail-on error")?;
        application.check()?;
    }
    SMALL.verify(&mut site.client()?)?;
    Ok((site, application))
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 20 s, needs the releases")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_cluster_of_0_1_3_is_upgraded_under_load_and_then_survives_an_outage() -> io::Result<()> {
    let (mut site, application) = upgraded(&[])?;
    site.cluster.wait("all are members", |all| all.all(|it| Ok(it.info("cluster_view_ready")? == "1")))?;
    survives_an_outage(&mut site, &application, [0, 1, 2, 3, 4, 5])
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 20 s, needs the releases")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn a_linearizable_cluster_of_0_1_3_is_upgraded_under_load() -> io::Result<()> {
    let (site, _application) = upgraded(&["--cluster-linearizable", "yes"])?;
    site.cluster.wait("all are members", |all| all.all(|it| Ok(it.info("cluster_view_ready")? == "1")))
}
