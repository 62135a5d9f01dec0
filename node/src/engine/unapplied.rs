//! A write of the master that this replica could not apply, for example a command of a later version.
//!
//! The data lacks that write until a dump replaces it. Meanwhile the replica goes on repeating the
//! stream, but it acknowledges nothing, can't be promoted, and gives its data to no other server.
//! A file beside the RDB file keeps the reason across a restart. It is removed only when the files from
//! which the server would start are those of the new data.

use std::io::{self, Read, Write};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::SystemTime;

use slotproof_model::shard::{Event, Outcome};

use super::{Control, Flag, Server};
use crate::config::key;
use crate::disk::{self, File};
use crate::resp::Args;
use crate::shard::{Record, Unapplied};

/// The greatest length of a reason, in bytes.
const MAX_REASON: usize = 256;

impl Control {
    /// Returns what tells one RDB file from the next one, or `None` if there is no such file.
    fn saved_file(&self) -> Option<(u64, SystemTime)> {
        let about = std::fs::metadata(self.replication.unapplied.path.with_extension("")).ok()?;
        Some((about.ino(), about.modified().ok()?))
    }
}

impl Server<'_> {
    /// Reads the file with the reason. It is called at the start, when the role is known.
    pub(crate) fn load_unapplied(&mut self) {
        let name = format!("{}.unapplied", self.control.config.text(key::DBFILENAME));
        let path = std::env::current_dir().unwrap_or_default().join(name);
        let mut text = Vec::new();
        let read = File::open(&path).and_then(|file| file.take(MAX_REASON as u64).read_to_end(&mut text));
        self.control.replication.unapplied.path = path;
        let reason = match read {
            Err(e) if e.kind() == io::ErrorKind::NotFound => return,
            Ok(1..) => one_line(&text),
            _ => "unknown: its record can't be read".to_owned(),
        };
        let unapplied = &mut self.control.replication.unapplied;
        (unapplied.reason, unapplied.file) = (Some(reason), Record::Written);
        if self.lineage_step(Event::LoadedIncomplete) == Outcome::Refused {
            self.control
                .log
                .warning("My files may lack a write of my former master. I start as a master anyway");
        }
        self.control.replication.incomplete_error().inspect(|text| self.control.log.warning(text));
    }

    /// Notes that a replica lacks the keys of a journal.
    pub(crate) fn note_missing_journal(&mut self, journal: &str) {
        if self.control.replication.master().is_some() && self.control.replication.unapplied.reason.is_none()
        {
            let unapplied = &mut self.control.replication.unapplied;
            unapplied.reason = Some(one_line(format!("missing journal {journal}").as_bytes()));
            unapplied.file = Record::Due;
            self.lineage_step(Event::LoadedIncomplete);
            self.control.log.warning(&format!(
                "The journal {journal} is missing. I am not promoted before I have copied my master"
            ));
            // A failure is tried again each second.
            let _ = self.update_unapplied_record();
        }
    }

    /// Notes that a request of the master has failed with the error `why`. A known command that changes
    /// no data does no harm, such as the CLUSTER SETSLOT of Valkey.
    pub(crate) fn note_failed_request(&mut self, request: Args<'_>, why: &[u8]) {
        let is_harmless = self.control.commands.lookup(request).is_some_and(|command| {
            let runs_writes = command.has(Flag::IsScript) || command.has(Flag::IsExec);
            !command.has(Flag::Write) && !runs_writes && command.full_name != "select"
        });
        let unapplied = &mut self.control.replication.unapplied;
        if is_harmless || unapplied.reason.is_some() {
            return;
        }
        let name = request[0][..request[0].len().min(64)].to_ascii_uppercase();
        unapplied.reason = Some(one_line(&[&name[..], b": ", why.trim_ascii_end()].concat()));
        unapplied.file = Record::Due;
        self.control.replication.incomplete_error().inspect(|text| {
            self.control.log.warning(&format!("{text}. Until then it confirms nothing, and is not promoted"));
        });
        self.lineage_step(Event::WriteFailed);
        if let Err(e) = self.update_unapplied_record() {
            self.control.log.warning(&format!("That file can't be written: {e}. This is tried each second"));
        }
    }

    /// Notes that the data counts as complete again.
    pub(super) fn forget_unapplied(&mut self) {
        if self.control.replication.unapplied.reason.take().is_some() {
            self.control.replication.unapplied.file = Record::Obsolete(self.control.saved_file());
        }
    }

    /// Writes or removes the file with the reason, if that is due.
    pub(crate) fn update_unapplied_record(&mut self) -> io::Result<()> {
        let control = &*self.control;
        let Unapplied { reason, file, path, .. } = &control.replication.unapplied;
        let are_files_new = |old: &Option<_>| match control.aof.is_on() {
            true => !control.aof_lacks_dump(),
            false => old.is_none() || *old != control.saved_file(),
        };
        self.control.replication.unapplied.file = match (file, reason) {
            (Record::Due, Some(reason)) => write_durably(path, reason).map(|()| Record::Written)?,
            (Record::Obsolete(old), _) if are_files_new(old) => match disk::remove_file(path) {
                Err(e) if e.kind() != io::ErrorKind::NotFound => return Err(e),
                _ => Record::Absent,
            },
            _ => return Ok(()),
        };
        Ok(())
    }
}

fn write_durably(path: &Path, reason: &str) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(reason.as_bytes())?;
    file.sync_all()?;
    disk::sync_directory(path)
}

/// Returns the start of a foreign text, in printable ASCII.
fn one_line(text: &[u8]) -> String {
    let printable = |&byte: &u8| if byte.is_ascii_graphic() || byte == b' ' { char::from(byte) } else { '?' };
    text.iter().take(MAX_REASON).map(printable).collect()
}
