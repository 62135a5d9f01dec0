//! Adds the journals of imports to the data of a node that has not joined its cluster.

use std::io::Read;
use std::path::Path;

use slotproof_model::migration::JobName;
use slotproof_model::shard::{Event, journal};
use slotproof_model::{Progress, SlotSet};

use crate::engine::{Control, Place, Shared};
use crate::persistence::aof::AofReader;
use crate::persistence::journal::{VERSION, end_line, files_with, first_line, last_line};
use crate::persistence::{FileReader, version};
use crate::rdb::crc64;
use crate::shard::seed;

/// Loads the journals that the data lacks, after a snapshot or the copy of a replica. An error ends the start,
/// because a journal may have the only copy of its slots.
pub(crate) async fn load_journals(shared: &Shared) -> Result<(), String> {
    {
        let control = &mut shared.borrow_mut().control;
        if control.saves.journals.known.has_cluster() {
            control.saves.journals.find(&control.config);
        }
        keep_orphaned_journals(control);
        if control.aof.is_on() {
            return Ok(());
        }
    }
    load_found_journals(shared).await
}

/// Like [`load_journals`], if the files of the journals are known.
pub(crate) async fn load_found_journals(shared: &Shared) -> Result<(), String> {
    let (recorded, origin, imports) = {
        let mut engine = shared.borrow_mut();
        let origin = engine.server().own_data(false).origin;
        let control = &engine.control;
        (control.saves.journals.recorded.clone(), origin, control.moves.imports.clone())
    };
    for (job, slots) in recorded {
        let Some(path) = shared.borrow().control.saves.journals.files.get(&job).cloned() else { continue };
        let fatal = |why: String| {
            format!(
                "Fatal error loading the journal {}: {why}. It has the keys of a hand-over. Let a replica take \
                 over. To start without them, move the file away and set cluster-start-asks-peers no. Exiting.",
                path.display()
            )
        };
        let number = version_of(&path).map_err(fatal)?;
        shared.borrow_mut().control.begin_loading(0);
        let loaded = match check(shared, &path, number).await {
            Ok(end) if journal::is_lacking(job, end, &origin, &imports) => {
                load(shared, &path, job, &slots, end).await
            }
            checked => checked.map(drop),
        };
        let control = &mut shared.borrow_mut().control;
        control.end_loading();
        match loaded {
            // The snapshot has all other keys of this import.
            Err(why) if number == 1 && control.offline.is_none() => {
                control.log.warning(&format!(
                    "The last writes of hand-over {job} may be lost, because its journal can't be loaded: {why}"
                ));
                if !control.keep_journal(&path) {
                    control.saves.journals.files.remove(&job);
                }
            }
            loaded => loaded.map_err(fatal)?,
        }
    }
    Ok(())
}

/// Keeps a copy of each journal without a record. If that fails, the node never removes the journal.
fn keep_orphaned_journals(control: &mut Control) {
    let mut orphans = files_with(&control.config, "");
    orphans.retain(|(job, _)| control.saves.journals.known.is_orphan(job));
    for (job, path) in orphans {
        control.log.warning(&format!(
            "I do not load {}, because I start without the record of its hand-over. If those slots have \
             moved here, nodes.conf is missing or outdated, and the snapshot may lack their keys",
            path.display()
        ));
        if !control.keep_journal(&path) {
            control.saves.journals.files.remove(&job);
        }
    }
}

fn version_of(path: &Path) -> Result<u64, String> {
    let mut head = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(64).read_to_end(&mut head))
        .map_err(|e| e.to_string())?;
    (1..=VERSION).find(|number| head.starts_with(&first_line(*number))).ok_or_else(|| {
        let rest = head.strip_prefix(version::LINE_START.as_bytes()).unwrap_or_default();
        match String::from_utf8_lossy(rest).lines().next().and_then(|line| line.parse::<u64>().ok()) {
            Some(later) if later > VERSION => {
                format!("it has version {later}, which only a later release reads")
            }
            _ => "its first line is damaged".to_owned(),
        }
    })
}

fn open(shared: &Shared, path: &Path) -> Result<FileReader, String> {
    FileReader::open(path, &shared.borrow().control.garbage).map_err(|e| e.to_string())
}

/// Verifies the checksum, and returns the place that the journal names. Version 1 names none.
async fn check(shared: &Shared, path: &Path, number: u64) -> Result<Option<Progress>, String> {
    let (end_len, last_len) = (end_line(Progress::default()).len(), last_line(0).len());
    let (mut file, mut crc, mut tail) = (open(shared, path)?, 0, Vec::new());
    while let Some(piece) = file.next().await.map_err(|e| e.to_string())? {
        tail.extend(piece);
        let rest = tail.split_off(tail.len().saturating_sub(end_len + last_len));
        crc = crc64(crc, &std::mem::replace(&mut tail, rest));
    }
    let (end, last) = tail.split_at(tail.len().saturating_sub(last_len));
    if last != last_line(crc64(crc, end)) {
        return Err("its checksum is wrong".to_owned());
    }
    (number > 1).then(|| parse_end(end).ok_or_else(|| "it names no place".to_owned())).transpose()
}

fn parse_end(line: &[u8]) -> Option<Progress> {
    let (history, offset) =
        std::str::from_utf8(line).ok()?.strip_prefix("#end ")?.trim_end().split_once(' ')?;
    Some(Progress {
        history: u64::from_str_radix(history, 16).ok()?,
        offset: u64::from_str_radix(offset, 16).ok()?,
    })
}

async fn load(
    shared: &Shared,
    path: &Path,
    job: JobName,
    slots: &SlotSet,
    end: Option<Progress>,
) -> Result<(), String> {
    let file = open(shared, path)?;
    let client = {
        let mut engine = shared.borrow_mut();
        let mut server = engine.server();
        server.control.log.notice(&format!("Loading the journal of hand-over {job}"));
        server.propagate_to_replicas(false);
        let has_keys = server.has_keys();
        server.lineage_step(Event::LoadsJournal { has_keys, end: end.unwrap_or_default(), seed: seed() });
        for slot in slots.iter().filter(|_| end.is_some()) {
            server.keyspace().drop_slot_silently(slot);
        }
        journal::reopen(job, slots, &mut server.control.moves.imports);
        server.register_repeater(format!("journal:{job}"))
    };
    let result = repeat(shared, client, file).await;
    let mut engine = shared.borrow_mut();
    engine.server().forget(client);
    engine.control.clients.remove(client);
    result
}

async fn repeat(shared: &Shared, client: Place, mut file: FileReader) -> Result<(), String> {
    let mut requests = AofReader::new(0, i64::try_from(file.len()).unwrap_or(i64::MAX));
    // The reader would take this line for the version of an append-only file.
    let mut skipped = first_line(VERSION).len();
    while let Some(piece) = file.next().await.map_err(|e| e.to_string())? {
        requests.feed(piece.get(skipped..).unwrap_or_default());
        skipped = skipped.saturating_sub(piece.len());
        shared.borrow_mut().server().while_repeating(|server| {
            server.tick();
            while requests.read().map_err(|damage| damage.to_string())? {
                server.repeat(client, requests.request())?;
            }
            Ok::<(), String>(())
        })?;
        tokio::task::yield_now().await;
    }
    Ok(())
}
