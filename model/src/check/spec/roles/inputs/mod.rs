//! All that can reach the explored node: each kind of input, with the senders, ballots and outcomes of the
//! cluster. What the other nodes cannot send is excluded later, by the invariant.

mod bus;
mod jobs;
#[cfg(test)]
mod tests;

use std::collections::HashMap;

use super::cluster::Cluster;
use super::course::{Course, Local};
use super::letter::{Files, Given, Letter};

struct Alphabet<'a> {
    cluster: &'a Cluster,
    all: Vec<Letter>,
    /// The disturbance whose inputs are being added.
    local: Option<Local>,
}

/// Returns each input once, and for each course the positions of its inputs.
pub(super) fn letters(cluster: &Cluster, courses: &[Course]) -> (Vec<Letter>, Vec<Vec<usize>>) {
    let mut alphabet = Alphabet { cluster, all: Vec::new(), local: None };
    alphabet.job_inputs();
    alphabet.add("its state reaches the disk", Given::Save);
    alphabet.add("the power fails, and it starts again", Given::Restart(Files::Current));
    alphabet.add("the power fails, and it starts with an earlier snapshot", Given::Restart(Files::Old));
    for local in courses.iter().flat_map(|course| &course.locals) {
        if alphabet.all.iter().all(|letter| letter.local != Some(*local)) {
            alphabet.disturbance(*local);
        }
    }
    alphabet.local = None;
    let (fixed, mut claims) = (alphabet.all.len(), HashMap::new());
    let mut of_courses = Vec::new();
    for course in courses {
        let is_meant = |at: &usize| alphabet.all[*at].local.is_none_or(|it| course.locals.contains(&it));
        let mut positions: Vec<usize> = (0..fixed).filter(is_meant).collect();
        for known @ (claim, moment) in &course.claims {
            positions.push(*claims.entry(known).or_insert_with(|| {
                alphabet.claim(claim, *moment);
                alphabet.all.len() - 1
            }));
        }
        of_courses.push(positions);
    }
    (alphabet.all, of_courses)
}

impl Alphabet<'_> {
    fn disturbance(&mut self, local: Local) {
        self.local = Some(local);
        match local {
            Local::LostData => self.second_copy(),
            Local::OtherJob => self.other_job(),
            Local::Ballots => self.ballots(),
            Local::Election => self.election(),
            Local::ManualFailover => self.manual_failover(),
            Local::Takeover => self.takeover(),
            Local::BumpEpoch => self.bump_epoch(),
            Local::Vote => self.requests_for_votes(),
            Local::Failure(node) => self.failure(node),
            Local::Suspicion(node) => self.suspicion(node),
            Local::Strays => {
                self.strays_of_jobs();
                self.strays_of_bus();
            }
            // These are claims.
            Local::Replicas(_) | Local::Reports => {}
        }
    }

    fn add(&mut self, words: &str, given: Given) -> &mut Letter {
        self.all.push(Letter::new(words.into(), given, self.local));
        self.all.last_mut().expect("a letter")
    }
}
