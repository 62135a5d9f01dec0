//! Asks several nodes at the same time. A request is sent ahead, and the usual call with the same
//! words later takes its reply. So the steps of a move stay sequential code.
//!
//! **Such a reply shows the node as it was when the request was sent.** A caller sends a request
//! ahead only after all that its reply must show, and forgets unused replies before it goes on.

use std::io;

use super::limits::of_reply;
use super::session::Session;
use crate::admin::resp::{Connection, Value};

/// The requests of one connection whose replies no call has taken yet.
#[derive(Debug, Default)]
pub(super) struct Ahead {
    /// The limit of the reply to each forgotten request. These replies come first.
    forgotten: Vec<usize>,
    unread: Vec<Vec<String>>,
    answered: Vec<(Vec<String>, Value)>,
}

fn is_same<A: AsRef<[u8]>>(sent: &[String], words: &[A]) -> bool {
    sent.iter().map(String::as_bytes).eq(words.iter().map(AsRef::as_ref))
}

impl Ahead {
    pub(super) fn send(&mut self, connection: &mut Connection, requests: &[Vec<&str>]) {
        for words in requests {
            connection.push(words);
            self.unread.push(words.iter().map(ToString::to_string).collect());
        }
        // The next call finds a broken connection when it reads the replies.
        let _ = connection.flush();
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.forgotten.is_empty() || !self.unread.is_empty()
    }

    pub(super) fn awaits<A: AsRef<[u8]>>(&self, words: &[A]) -> bool {
        self.unread.iter().any(|sent| is_same(sent, words))
    }

    pub(super) fn has(&self, words: &[&str]) -> bool {
        self.awaits(words) || self.answered.iter().any(|(sent, _)| is_same(sent, words))
    }

    /// Reads all outstanding replies.
    pub(super) fn read(&mut self, connection: &mut Connection, session: &mut Session) -> io::Result<()> {
        let unread = self.unread.iter().map(|words| of_reply(words));
        let replies = connection.read_each(self.forgotten.iter().copied().chain(unread))?;
        let wanted = replies.into_iter().skip(std::mem::take(&mut self.forgotten).len());
        for (words, reply) in self.unread.drain(..).zip(wanted) {
            session.record(&words, &reply);
            self.answered.push((words, reply));
        }
        Ok(())
    }

    pub(super) fn take<A: AsRef<[u8]>>(&mut self, words: &[A]) -> Option<Value> {
        let position = self.answered.iter().position(|(sent, _)| is_same(sent, words))?;
        Some(self.answered.remove(position).1)
    }

    /// Forgets all requests, except for the answered ones with these words.
    pub(super) fn forget_but(&mut self, kept: &[&str]) {
        self.forgotten.extend(self.unread.drain(..).map(|words| of_reply(&words)));
        self.answered.retain(|(sent, _)| is_same(sent, kept));
    }

    pub(super) fn forget(&mut self) {
        self.forget_but(&[]);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::admin::client::{Access, Peer};

    #[test]
    fn a_reply_is_taken_once_and_never_after_a_change() -> io::Result<()> {
        let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
        let mut peer = Peer::open("127.0.0.1", listener.local_addr()?.port(), &Access::default())?;
        let mut server = listener.accept()?.0;
        server.write_all(String::from_iter((1..=8).map(|n| format!(":{n}\r\n"))).as_bytes())?;
        let size = ["DBSIZE"];
        peer.ask_ahead(&[vec!["PING"], size.into()]);
        assert_eq!([peer.count(&size)?, peer.count(&size)?, peer.count(&["PING"])?], [2, 3, 1]);
        peer.ask_ahead(&[size.into()]);
        assert_eq!([peer.count(&["DEL", "key"])?, peer.count(&size)?], [5, 6]);
        peer.ask_ahead(&[size.into()]);
        peer.forget_ahead_but(&[]);
        assert_eq!(peer.count(&size)?, 8);
        Ok(())
    }
}
