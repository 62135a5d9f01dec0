//! A survey from saved replies to CLUSTER NODES, copies of `nodes.conf`, or the output of `--cluster check`.
//!
//! **No address of such a text is dialled**: the peers of its survey cannot connect.

mod checked;
mod pasted;
mod slots;
mod words;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use slotproof_model::{Flags, NodeId, Saved};

use self::checked::Checked;
pub(crate) use self::checked::unnamed_node;
use super::counted;
use super::facts::Facts;
use super::survey::{Member, Pool, Seen, Survey, set_of};
use crate::admin::client::limits::MAX_TEXT;
use crate::admin::client::{Access, Origin, Peer};
use crate::admin::{Error, Result, failed};
use crate::input::{all_files_below, read_pasted};

/// The greatest number of nodes. Each gets a view, so the memory grows with the square of this number.
const MAX_NODES: usize = 1024;
/// The greatest number of lines of one text. Its 8 MiB hold fewer, unless lines have under 17 bytes.
const MAX_LINES: usize = 500_000;
const NO_VIEW: &str = "it has no line of CLUSTER NODES or nodes.conf, and no output of --cluster check";
/// The endings of files in a folder that have no view, or an outdated one.
const OTHER_FILES: [&str; 6] = [".rdb", ".aof", ".log", ".durable", ".reports", ".trace"];

/// What one or several nodes have said about their cluster at some earlier time.
#[derive(Clone, Debug, Default)]
pub struct SavedViews {
    views: Vec<Saved>,
    /// The number of views that a later one of the same node has replaced.
    replaced: usize,
    checked: Option<Checked>,
}

impl SavedViews {
    /// Adds the views in a text, which may have prompts, quotes, wrapped lines and other text between
    /// them. Of several views of one node, the last counts.
    ///
    /// # Errors
    /// When the text has neither a view nor the output of `--cluster check`, or a line of a node is
    /// damaged or ambiguous.
    pub fn add(&mut self, text: &str) -> Result<()> {
        if self.add_any(text)? { Ok(()) } else { Err(failed(NO_VIEW)) }
    }

    /// Like [`Self::add`]. Returns false if the text says nothing about a cluster.
    fn add_any(&mut self, text: &str) -> Result<bool> {
        let breaks = text.matches('\n').count().max(text.matches('\r').count()) + text.matches("\\n").count();
        if breaks > MAX_LINES {
            return Err(failed(format!("it has more than {MAX_LINES} lines, which is the limit")));
        }
        let words = words::split(text);
        let views = pasted::views(&words).map_err(failed)?;
        // A damaged check must not hide the views beside it.
        let checked = Checked::read(&words)
            .or_else(|why| if views.is_empty() { Err(failed(why)) } else { Ok(None) })?;
        let has_any = checked.is_some() || !views.is_empty();
        self.checked = checked.or(self.checked.take());
        for view in views {
            match self.views.iter().position(|known| known.me == view.me) {
                Some(known) => (self.views[known], self.replaced) = (view, self.replaced + 1),
                None if self.views.len() == MAX_NODES => return Err(too_many()),
                None => self.views.push(view),
            }
        }
        Ok(has_any)
    }

    /// Like [`Self::add`], for a file, or for all files below a folder that have views.
    ///
    /// # Errors
    /// Also when the file cannot be read, or has more than 8 MiB.
    pub fn add_file(&mut self, path: &Path) -> Result<()> {
        let named = |path: &Path, e: Error| e.reworded(|why| format!("{}: {why}", path.display()));
        let mut files = vec![path.to_path_buf()];
        if path.is_dir() {
            files = all_files_below(path).map_err(|e| named(path, e.into()))?;
            files.retain(|file| !OTHER_FILES.iter().any(|ending| file.to_string_lossy().ends_with(ending)));
        }
        let mut has_any = false;
        for file in files {
            has_any |= read_pasted(&file, MAX_TEXT)
                .map_err(Error::from)
                .and_then(|text| self.add_any(&text))
                .map_err(|e| named(&file, e))?;
        }
        if has_any { Ok(()) } else { Err(named(path, failed(NO_VIEW))) }
    }

    /// Returns whether a `--cluster check` has found that the views differ, and the addresses to which it
    /// could not connect.
    pub(crate) fn found_by_check(&self) -> (bool, impl Iterator<Item = &String>) {
        (
            self.checked.as_ref().is_some_and(|it| it.has_disagreement),
            self.checked.iter().flat_map(|it| &it.silent),
        )
    }

    /// Returns the views, in the order of the text.
    pub fn views(&self) -> &[Saved] {
        &self.views
    }

    /// Returns the survey in which the node `entry` comes first, or else the node of the first view. A node
    /// without a view of its own is absent if a view marks it as failed, or if several views suspect it and none
    /// differs. Without a majority of masters, no node ever marks it.
    pub(crate) fn survey(&self, entry: Option<&str>) -> Result<Survey> {
        if let Some(checked) = self.checked.as_ref().filter(|_| self.views.is_empty()) {
            return Ok(checked.survey());
        }
        let (pool, mut members) = (Pool::default(), Vec::new());
        for view in &self.views {
            members.push(Member::of(view.clone(), self.peer(&view.me, Origin::Saved), &pool)?);
        }
        let mut lines: BTreeMap<NodeId, Vec<(&Member, &Seen)>> = BTreeMap::new();
        for by in &members {
            by.view.iter().for_each(|seen| lines.entry(seen.id).or_default().push((by, seen)));
        }
        if lines.len() > MAX_NODES {
            return Err(too_many());
        }
        lines.retain(|id, _| members.iter().all(|member| member.id != *id));
        let (mut newest, mut silent) = (Vec::new(), Vec::new());
        for all in lines.values() {
            let is_suspected = all.len() > 1 && all.iter().all(|(_, seen)| seen.flags.any(Flags::PFAIL));
            match all.iter().find(|(_, seen)| is_suspected || seen.flags.any(Flags::FAIL.with(Flags::NOADDR)))
            {
                Some(&(by, seen)) => {
                    let why =
                        format!("{} has the flags {} in the view of {}", seen.at(), seen.flags, by.address());
                    silent.push((seen.clone(), failed(why)));
                }
                None => newest.extend(all.iter().copied().min_by_key(|(_, seen)| Reverse(seen.epoch))),
            }
        }
        // An outdated view must not make a second owner of a node that has claimed nothing itself.
        newest.sort_by_key(|(_, seen)| Reverse(seen.epoch));
        let mut taken = set_of(members.iter().flat_map(|it| it.slots.iter().map(u16::from)));
        let mut described = Vec::from_iter(newest.into_iter().map(|(by, seen)| {
            // A replica of Valkey repeats the marks of its master.
            let replicas = || members.iter().filter(|it| it.master == Some(seen.id));
            Member {
                id: seen.id,
                flags: seen.flags,
                master: seen.master,
                epoch: seen.epoch,
                slots: set_of(seen.slots.iter().filter(|slot| taken.insert(*slot)).map(u16::from)),
                migrating: replicas().flat_map(|it| it.migrating.clone()).collect(),
                importing: replicas().flat_map(|it| it.importing.clone()).collect(),
                view: by.view.clone(),
                peer: self.peer(&seen.id, Origin::Described),
                facts: Facts::default(),
            }
        }));
        if let Some(checked) = &self.checked {
            described.iter_mut().for_each(|member| checked.mark(member));
        }
        members.extend(described);
        let mut survey = Survey::of(String::new(), Access::default(), members, silent);
        let first = entry.map_or(survey.members.first(), |name| survey.find(name));
        let missing =
            || failed(format!("the saved views have no running node {}", entry.unwrap_or("at all")));
        let (id, address) = first.map(|it| (it.id, it.address())).ok_or_else(missing)?;
        survey.members.sort_by_key(|it| (it.id != id, it.peer.host.clone(), it.peer.port));
        survey.entry = address;
        Ok(survey)
    }

    /// Returns a peer with the address of a node. The node itself may not know it, or know an old one.
    fn peer(&self, id: &NodeId, origin: Origin) -> Peer {
        let lines = self.views.iter().filter_map(|view| {
            let at = view.nodes.binary_search_by_key(id, |node| node.id).ok()?;
            Some((&view.nodes[at].address, view.me == *id))
        });
        let best = lines.min_by_key(|(address, is_own)| (address.ip.is_empty(), *is_own)).map(|it| it.0);
        // Printed commands have this address, so an unknown host must not look like a real one.
        let placeholder = format!("HOST-OF-{}", &id.as_str()[..8]);
        let host = best.map(|it| &*it.ip).filter(|ip| !ip.is_empty()).unwrap_or(&placeholder);
        // A node that only speaks TLS has no plain port.
        Peer::unconnected(host, best.map_or(0, |it| if it.port == 0 { it.pport } else { it.port }), origin)
    }

    /// Returns what these views cannot tell about the nodes of their survey, as parts of sentences.
    pub(crate) fn gaps(&self, survey: &Survey) -> Vec<String> {
        let mut all = vec!["whether the text is whole and still true, and which nodes run".to_string()];
        if self.views.is_empty() {
            all.push(
                "epochs, suspicions and how the views differ: CLUSTER NODES of each node shows these".into(),
            );
        } else if let others @ 1.. = survey.members.len() - self.views.len() {
            all.push(format!(
                "the view and the open slots of {}: the views of other nodes are used instead",
                counted(others, "node")
            ));
        }
        if self.replaced > 0 {
            all.push("which of several views of one node is the newest: the last one counts".into());
        }
        all.push(
            "keys, memory, users, data files, the lag of replicas, and running atomic migrations".into(),
        );
        all
    }

    /// Returns such gaps as a list, if there are any.
    pub(crate) fn caveat(gaps: &[String]) -> Option<String> {
        (!gaps.is_empty()).then(|| format!("The saved text cannot tell:\n  - {}", gaps.join("\n  - ")))
    }
}

fn too_many() -> Error {
    failed(format!("the saved views name more than {MAX_NODES} nodes, which is the limit"))
}
