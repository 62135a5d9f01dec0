//! The one way from the engine to the cluster, which lies above it.

use std::rc::Rc;

use slotproof_model::migrate::SourceClaim;
use slotproof_model::migration::JobInput;
use slotproof_model::shard::confirmation::{self, ListedReplica, Subject, Verdict, Wait};
use slotproof_model::split::{Answer, Key};
use slotproof_model::{NodeId, RouteTable, Slot};

use super::{Call, Command, Control, Place, Server};
use crate::resp::Args;

/// What the cluster node does for the engine. `Server::with_cluster` and `Call::with_cluster`
/// take it out of [`Control::cluster`] while they run.
pub trait ClusterHook {
    /// Runs a subcommand of CLUSTER and writes its reply. Its name and number of arguments have
    /// been checked. KEYSLOT, COUNTKEYSINSLOT, GETKEYSINSLOT and HELP are handled elsewhere.
    fn command(&mut self, call: &mut Call<'_>);

    /// Applies directives that CONFIG SET has changed in `Control::config`. An error undoes the
    /// change.
    fn config_changed(&mut self, server: &mut Server<'_>, names: &[&'static str]) -> Result<(), String>;

    /// Returns the address at which this node's master serves clients, or `None` if this node is a
    /// master. If the address is not known, the host is empty and the port is 0.
    fn master(&self) -> Option<(String, u16)> {
        None
    }

    /// Returns the name that a server must have before this replica copies its data, or `None` if
    /// any server will do.
    fn required_name_of_master(&self) -> Option<NodeId> {
        None
    }

    /// Returns the port of the bus of this replica's master, or 0 if it is not known.
    fn bus_port_of_master(&self) -> u16 {
        0
    }

    /// Returns the nodes that follow this one, as far as it knows.
    fn listed_replicas(&self) -> Vec<ListedReplica> {
        Vec::new()
    }

    /// Returns the replicas of this node that are not flagged FAIL, with the addresses at which they serve
    /// clients.
    fn live_replicas(&self) -> Vec<(NodeId, (String, u16))> {
        Vec::new()
    }

    /// Sends a message that a client has published to subscribers on other nodes.
    fn publish(&mut self, server: &mut Server<'_>, sharded: bool, channel: &[u8], message: &[u8]) {
        let _ = (server, sharded, channel, message);
    }

    /// How many connections of the bus there are.
    fn connections(&self) -> usize {
        0
    }

    /// The memory that the connections of the bus take, in bytes.
    fn link_memory(&self) -> usize {
        0
    }

    /// How many connections the bus should have: one in each direction with each known node.
    fn connections_due(&self) -> usize {
        0
    }

    /// Handles that the connection with this server's master has been established or has ended.
    /// [`Control::link`] tells which. A hook is not told of an end that it causes itself.
    fn link_changed(&mut self, server: &mut Server<'_>) {
        let _ = server;
    }

    /// Handles the slots that the master has reported in its replication stream.
    fn handle_master_slots(&mut self, server: &mut Server<'_>, slots: &[u8]) {
        let _ = (server, slots);
    }

    /// Handles what a stream, the master or a command has for the jobs of atomic migrations.
    fn job_input(&mut self, server: &mut Server<'_>, input: JobInput) {
        let _ = (server, input);
    }

    /// Handles CONFIG RESETSTAT.
    fn reset_stats(&mut self, server: &mut Server<'_>) {
        let _ = server;
    }

    /// Returns the name of this node.
    fn name(&self) -> Option<NodeId> {
        None
    }

    /// Whether a full or a partial synchronisation may begin for a server that has given this name.
    fn may_feed(&self, asker: Option<NodeId>, is_full: bool) -> bool {
        let _ = (asker, is_full);
        true
    }

    /// Whether this replica may begin to load the dump of its master.
    fn may_load_dump(&self) -> bool {
        true
    }

    /// Returns what a replica of this master gives to [`Self::handle_master_slots`] with a full copy.
    fn slots_for_replicas(&self) -> Option<String> {
        None
    }

    /// Returns further fields for the section `cluster` of INFO.
    fn info(&self, control: &Control) -> Vec<(&'static str, String)> {
        let _ = control;
        Vec::new()
    }

    /// Returns what this node is in its linearizable shard.
    fn place_in_view(&self) -> Option<slotproof_model::views::Membership> {
        None
    }

    /// Whether the last attempt to write nodes.conf succeeded.
    fn is_saved(&self) -> bool {
        true
    }

    /// Notes that MIGRATE has deleted keys of a slot, because the target has them now.
    fn keys_migrated(&mut self, slot: Slot, keys: u64) {
        let _ = (slot, keys);
    }

    /// Returns what a MIGRATE of keys of this slot tells its target.
    fn source_claim(&self, slot: Slot) -> Option<SourceClaim> {
        let _ = slot;
        None
    }

    /// Returns the error for a migrated key of this slot, if its source was replaced.
    fn refusal_of_claim(&self, claim: SourceClaim, slot: Slot) -> Option<&'static str> {
        let _ = (claim, slot);
        None
    }

    /// Notes that RESTORE has added a key of a slot.
    fn key_restored(&mut self, slot: Slot) {
        let _ = slot;
    }

    /// Whether a client's request has to wait until other masters have told their epochs, or for a view. The first
    /// argument of the request is CLUSTER.
    fn awaits_epochs(&mut self, server: &mut Server<'_>, client: Place, args: Args<'_>) -> bool {
        let _ = (server, client, args);
        false
    }

    /// Decides over a client's request for keys of a pinned slot. Returns `None` if the table of slots decides.
    fn route_split(
        &self,
        server: &mut Server<'_>,
        client: Place,
        keys: (Slot, &[Key]),
        is_asking: bool,
    ) -> Option<Answer> {
        let _ = (server, client, keys, is_asking);
        None
    }

    /// Returns until when a client's MIGRATE, EXEC or command about slots waits for the splits, or its error.
    fn split_step(
        &mut self,
        server: &mut Server<'_>,
        client: Place,
        command: &Command,
        args: Args<'_>,
    ) -> Result<Option<i64>, String> {
        let _ = (server, client, command, args);
        Ok(None)
    }

    /// Whether this slot is pinned, and its keys reach this address only by the calls of a split.
    fn needs_split(&self, control: &Control, slot: Slot, host: &str, port: u16) -> bool {
        let _ = (control, slot, host, port);
        false
    }

    /// Whether MIGRATE, and a GETKEYSINSLOT that finds no key, wait for a replica in this slot.
    fn confirms_departures(&self, slot: Slot) -> bool {
        let _ = slot;
        false
    }

    /// Returns the error for a GETKEYSINSLOT that finds no key, if this node cannot know that.
    fn refusal_of_empty_list(&self, slot: Slot, has_stream: bool) -> Option<&'static str> {
        let _ = (slot, has_stream);
        None
    }

    /// Returns how a request waits of which the replicas have to hear first. Its first argument is CLUSTER.
    fn subject_of(&self, args: Args<'_>) -> Option<Subject> {
        let _ = args;
        Some(Subject::SetSlot)
    }

    /// If a request gives slots to this node or opens some, tells the replicas of that, and returns
    /// true. The first argument of the request is CLUSTER.
    fn tell_new_slots(&mut self, server: &mut Server<'_>, args: Args<'_>) -> bool {
        let _ = (server, args);
        false
    }

    /// Decides over a reply that relies on a replica. By default no reply waits.
    fn decide_reply(&self, wait: &Wait) -> Verdict {
        confirmation::decide(&slotproof_model::Config::default(), wait)
    }

    /// Notes that the saved data has been loaded, and that clients are served from now on. An error
    /// ends the start.
    fn loaded(&mut self, server: &mut Server<'_>) -> Result<(), String> {
        let _ = server;
        Ok(())
    }

    /// Whether [`Self::loaded`] has been called.
    fn has_joined(&self) -> bool {
        true
    }

    /// Whether another node has tried to connect, while this one has not joined the cluster.
    fn is_called(&mut self) -> bool {
        false
    }

    /// Serves the bus once, from inside a script. Returns false if a message waits for the end of the
    /// script, and will then delete data of this node.
    fn serve_bus(&mut self, server: &mut Server<'_>) -> bool {
        let _ = server;
        true
    }

    /// Goes on with what other nodes have to hear before the server ends. Returns whether that is done.
    fn may_end(&mut self, server: &mut Server<'_>) -> bool {
        let _ = server;
        true
    }

    /// Notes that the server is about to end.
    fn shutdown(&mut self, server: &mut Server<'_>);
}

impl Call<'_> {
    /// Runs `f` with the cluster and this call. Returns `None` without cluster support.
    pub(crate) fn with_cluster<T>(
        &mut self,
        f: impl FnOnce(&mut dyn ClusterHook, &mut Self) -> T,
    ) -> Option<T> {
        let mut cluster = self.control.cluster.take()?;
        let result = f(&mut *cluster, self);
        self.control.cluster = Some(cluster);
        Some(result)
    }
}

impl Server<'_> {
    /// Runs `f` with the cluster and this server. Returns `None` without cluster support.
    pub(crate) fn with_cluster<T>(
        &mut self,
        f: impl FnOnce(&mut dyn ClusterHook, &mut Self) -> T,
    ) -> Option<T> {
        let mut cluster = self.control.cluster.take()?;
        let result = f(&mut *cluster, self);
        self.control.cluster = Some(cluster);
        Some(result)
    }

    /// Publishes which node serves which slot. Clients that wait for keys of another node are
    /// redirected, and shard subscriptions of its slots end.
    pub(crate) fn publish_routes(&mut self, routes: RouteTable) {
        self.control.slot_loads.reset(|slot| !routes.serves_shard(slot));
        self.control.routes = Some(Rc::new(routes));
        if self.control.commit.gate.holds_output() {
            self.control.splits.table.note_new_routes();
            self.control.splits.is_due = true;
            self.control.splits.wake.notify_one();
        }
        self.control.drop_foreign_shards();
        self.invalidate_foreign_slots();
        self.redirect_waiting();
    }
}
