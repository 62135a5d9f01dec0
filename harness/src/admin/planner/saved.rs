//! Plans a change from saved views. They show neither keys nor settings, so **such a plan can find a
//! loss, and is never SAFE**.

use super::exposure::Exposure;
use super::notes::Notes;
use super::snapshot::Snapshot;
use crate::admin::findings::Findings;
use crate::admin::manager::server::Server;
use crate::admin::manager::{SavedViews, Survey};
use crate::admin::{Result, failed};

/// A cluster that is known only from saved views.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct SavedCluster {
    /// What its nodes have said.
    pub views: SavedViews,
    /// The name or address of the node that a command would ask first. A failover needs its replica here.
    pub entry: Option<String>,
    /// The program of all nodes. Without it, the rules of Redis 7.0 stand in.
    pub server: Option<Server>,
}

impl SavedCluster {
    /// Returns what a live cluster would be asked for.
    pub(super) fn read(&self) -> Result<(Survey, Snapshot, Notes)> {
        if self.views.views().is_empty() {
            return Err(failed("a plan needs CLUSTER NODES or nodes.conf: --cluster check shows no epochs"));
        }
        let mut survey = self.views.survey(self.entry.as_deref())?;
        let server = self.server.clone().unwrap_or_else(|| Server::new(|_| None, None));
        survey.members.iter_mut().for_each(|it| it.facts.server = Some(server.clone()));
        let snapshot = Snapshot::saved(&survey, &self.views, &server);
        let mut cannot_tell = self.views.gaps(&survey);
        cannot_tell.push(match self.server {
            Some(_) => "settings: worlds try both values of those that the protocol reads".into(),
            None => "settings, and the server: name it, as in --server valkey-9.1.0".into(),
        });
        let not_tried = vec!["nodes that differ from each other in their programs or settings".into()];
        let exposure = Exposure::of(&snapshot, &survey, &Findings::of_setup(&survey));
        Ok((survey, snapshot, Notes { cannot_tell, not_tried, exposure, ..Notes::default() }))
    }
}
