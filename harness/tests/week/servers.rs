//! An ordinary cluster of Valkey becomes one of Slotproof, and goes back, while a client writes.

use std::io;
use std::ops::Range;

use slotproof::lab::cluster::Program;

use super::application::Application;
use super::{SMALL, Site, change};
use crate::support::{slotproof, valkey};

fn replace(site: &mut Site, application: &Application, old: Range<usize>, by: Program) -> io::Result<()> {
    site.program = by;
    for at in old {
        let new = site.start_node(at as u8 % 3)?;
        // No verdict is stored for a mixed cluster, and its search would take most of the time of this test.
        change(&format!(
            "replace {} {new} --plan-time 1s --accept-risk unexplored --accept-crashes",
            site.address(at)
        ))?;
        site.cluster.nodes[at].terminate()?;
        application.check()?;
    }
    site.await_health()?;
    site.has_shards(3)?;
    SMALL.verify(&mut site.client()?)
}

#[test]
#[cfg_attr(target_os = "linux", ignore = "long: 100 s, needs Valkey 9.1")]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn default_nodes_replace_those_of_valkey_one_by_one_and_are_replaced_again() -> io::Result<()> {
    let mut site = Site::create(&valkey(), &[])?;
    SMALL.write(&mut site.client()?)?;
    let application = Application::start(site.client()?);
    replace(&mut site, &application, 0..6, slotproof())?;
    site.cluster.wait("all are members", |all| all.all(|it| Ok(it.info("cluster_view_ready")? == "1")))?;
    replace(&mut site, &application, 6..12, valkey())
}
