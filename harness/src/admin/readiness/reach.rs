//! Checks that a source can send keys to its target. The operator may reach both masters although
//! they do not reach each other, and a MIGRATE that gets no answer blocks the source.

use std::time::Duration;

use super::context::{Check, Transfer};
use crate::admin::Result;
use crate::admin::findings::Kind;
use crate::admin::observe::route::Reached;

/// The bounds of the timeout of one attempt. Between them it is a tenth of the node timeout.
const SHORTEST: Duration = Duration::from_millis(50);
const LONGEST: Duration = Duration::from_secs(1);
/// The timeout of one attempt if the node timeout is not known.
const CAUTIOUS: Duration = Duration::from_millis(250);
/// The number of attempts. The target may be busy for a moment, and a key may have been deleted.
const ATTEMPTS: usize = 3;

impl Check<'_> {
    pub(super) fn source_reaches_target(&mut self, transfer: &Transfer<'_>) -> Result<()> {
        let Transfer { source, target, keys, node_timeout } = transfer;
        let (from, to) = (&source.address, &target.address);
        let with_tls = self.survey.peer(&source.id)?.migrates_with_tls()?;
        let route = match self.survey.peer(&target.id)?.route(with_tls) {
            Ok(route) => route,
            Err(e) => {
                self.answer.refuse(Kind::Route, target.id, format!("{from} cannot reach {to}: {e}"));
                return Ok(());
            }
        };
        if keys.samples.is_empty() {
            let event = "the connection from a source to its target, where no key is known to be small enough for a test";
            if keys.count > 0 {
                self.answer.leave_out(event);
            }
            return Ok(());
        }
        let timeout = node_timeout.map_or(CAUTIOUS, |timeout| (timeout / 10).clamp(SHORTEST, LONGEST));
        let (login, peer) = (self.survey.access.clone(), self.survey.peer(&source.id)?);
        let mut reached = Reached::Yes;
        for key in keys.samples.iter().cycle().take(ATTEMPTS) {
            reached = peer.try_route(&route, &login, timeout.as_millis() as u64, key)?;
            match reached {
                Reached::Yes | Reached::Refused(_) => break,
                // The source sends its heartbeats in this pause.
                Reached::NoAnswer(_) => std::thread::sleep(timeout),
                Reached::NotTried(_) => {}
            }
        }
        let (host, port) = route;
        match reached {
            Reached::Yes => {}
            Reached::NoAnswer(error) => self.answer.refuse(
                Kind::Route,
                target.id,
                format!(
                    "{from} gets no answer from {host}:{port} within {} ms ({error}). A MIGRATE would \
                     block it, and could cause a failover. Check the firewall and the address that {to} \
                     announces. With tls-cluster yes, allow CONFIG GET, so that this tool finds the port \
                     for TLS",
                    timeout.as_millis()
                ),
            ),
            Reached::Refused(answer) => {
                self.answer.refuse(
                    Kind::Route,
                    target.id,
                    format!("{to} does not answer a test of MIGRATE from {from} as it should: {answer}"),
                );
            }
            Reached::NotTried(answer) => {
                self.answer.doubt(
                    Kind::Route,
                    target.id,
                    format!("whether {from} reaches {to}, because it answers MIGRATE with: {answer}"),
                );
            }
        }
        Ok(())
    }
}
