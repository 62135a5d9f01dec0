//! What nodes.conf decides about the data at a start, for an engine that joins no cluster.

use slotproof_model::migration::JobInput;
use slotproof_model::{Config, Effect, Effects, Input, NodeState, nodes_conf};

use super::settings::{Adjust, core_config};
use crate::engine::{Control, Server};

/// The core of a node, as its nodes.conf has it.
pub(crate) struct SavedCore {
    core: NodeState,
    config: Config,
}

impl SavedCore {
    /// Reads the content of nodes.conf, and tells the engine which journals it may load.
    pub(crate) fn read(control: &mut Control, text: &[u8]) -> Result<Option<Self>, String> {
        let Some(loaded) = nodes_conf::parse(text).map_err(|e| e.to_string())? else { return Ok(None) };
        let unchanged: Adjust = Box::new(|_| ());
        let config = core_config(control, &unchanged);
        let mut core = NodeState::from_saved(&loaded.saved, &config);
        for records in nodes_conf::handovers(text) {
            core.load_handovers(&records)?;
        }
        control.saves.journals.recorded = core.journalled_imports();
        control.saves.journals.known = core.known_journals();
        Ok(Some(Self { core, config }))
    }

    /// Starts the core on the loaded data. Deletes the keys that it gives up, and returns their number.
    pub(crate) fn start(mut self, server: &mut Server<'_>) -> usize {
        let (imports, mut out) = (std::mem::take(&mut server.control.moves.imports), Effects::new());
        if !imports.is_empty() {
            self.core.step(
                &self.config,
                Input::Job(JobInput::Loaded(imports)),
                &server.core_keys(),
                &mut out,
            );
        }
        self.core.step(&self.config, Input::Start, &server.core_keys(), &mut out);
        let dropped = |effect| match effect {
            Effect::DropKeys(slot) => server.keyspace().drop_slot_silently(slot),
            _ => 0,
        };
        out.0.into_iter().map(dropped).sum()
    }
}
