//! What the answers of peers tell an operator. Nothing here decides whether the node joins.

use std::collections::BTreeMap;

use slotproof_model::shard::Contact;
use slotproof_model::{Address, NodeId, Progress, Saved};

use crate::disk::boot_number;

/// What all rounds of questions have shown.
pub(super) struct Remarks {
    me: NodeId,
    had_slots: bool,
    /// How far the files of this node have gone, as far as a peer knows.
    pub(super) promised: Progress,
    /// Whether this node has started with slots, and a peer knows it without any.
    pub(super) is_replaced: bool,
    /// The peers that are neither down nor witnesses, each with its last result.
    unhelpful: BTreeMap<(Box<str>, u16), &'static str>,
}

fn has_slots(view: &Saved, id: NodeId) -> Option<bool> {
    view.nodes.iter().find(|node| node.id == id).map(|node| !node.slots.is_empty())
}

impl Remarks {
    pub(super) fn new(saved: &Saved) -> Self {
        let had_slots = has_slots(saved, saved.me) == Some(true);
        Self {
            me: saved.me,
            had_slots,
            promised: Progress::default(),
            is_replaced: false,
            unhelpful: BTreeMap::new(),
        }
    }

    pub(super) fn note(&mut self, address: &Address, contact: &Contact) {
        let at = (address.ip.clone(), address.port);
        self.unhelpful.remove(&at);
        let state = match contact {
            Contact::Answered(answer) => match &answer.view {
                Some(view) => {
                    self.promised = self.promised.max(answer.report.promised(boot_number()));
                    self.is_replaced |= self.had_slots && has_slots(view, self.me) == Some(false);
                    return;
                }
                None if answer.is_loading => "loads its files",
                None => "stays out itself, and `slotproof cluster fix` says why",
            },
            Contact::Silent => "accepts connections and does not answer",
            Contact::OutOfReach => "is out of reach",
            _ => return,
        };
        self.unhelpful.insert(at, state);
    }

    /// Says why there is no witness, unless all peers are down.
    pub(super) fn why_no_witness(&self) -> Option<String> {
        let ((ip, port), state) = self.unhelpful.first_key_value()?;
        Some(format!(
            "No peer can tell yet whether my files are up to date: {ip}:{port} {state}. I do not join the cluster \
             before one of them can"
        ))
    }
}
