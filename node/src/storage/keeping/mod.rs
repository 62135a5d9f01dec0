//! Keeps the data files that a server must not destroy.
//!
//! This module tells [`fate`] where each file comes from, and what has become of its content.

mod newest;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use slotproof_model::shard::keeping::{Content, Fate, LATEST_FILES, Source, fate};

use crate::config::key;
use crate::disk::{self, boot_number};
use crate::engine::{Control, Server};
use crate::persistence::aof::{Directory, Manifest};
use crate::persistence::keeping::register::{Known, Stamp, has_content};
use crate::persistence::keeping::{Installer, Keeper, lock, names, not_kept};

/// The end of the name of a dump that a replica saves before it copies a master which lacks its writes.
const BEFORE_SYNC: &str = ".before-sync";

impl Control {
    pub(super) fn installer(&self) -> Installer {
        let source = if self.aof.is_on() { Source::Logged } else { Source::Written };
        Installer {
            state: Arc::clone(&self.saves.keeper.shared),
            source: Some(source),
            covers: None,
            follows: None,
            stores: self.stores_register(),
            earlier: None,
        }
    }

    /// Returns the installer of a snapshot that begins now. It tells the next start which append-only
    /// files are outdated. A later write changes their stamp, so that they are kept.
    pub(super) fn snapshot_installer(&self) -> Installer {
        let (directory, manifest) = self.log_on_disk();
        let follows = Stamp::of_log(&directory, &manifest);
        let covers = follows.filter(|_| self.fate_of_log(&directory, &manifest) == Fate::Replace);
        let log = self.aof.facts();
        let is_logged = log.is_whole() && !log.is_failing;
        // If a crash keeps the last writes from the append-only file, the two differ.
        let is_comparable = !is_logged || self.aof.has_written_all();
        Installer {
            source: Some(if is_logged { Source::Logged } else { Source::Written }),
            covers: covers.filter(|_| is_comparable),
            follows: follows.filter(|_| is_comparable),
            stores: self.stores_register() || covers.is_some(),
            ..self.installer()
        }
    }

    /// Returns the append-only files that a start would find, whether or not they are in use.
    fn log_on_disk(&self) -> (Directory, Manifest) {
        let directory =
            Directory::new(self.config.bytes(key::APPENDDIRNAME), self.config.bytes(key::APPENDFILENAME));
        let manifest = directory.read_manifest().unwrap_or_default();
        (directory, manifest)
    }

    /// Returns what happens to the append-only files when a rewrite replaces them.
    fn fate_of_log(&self, directory: &Directory, manifest: &Manifest) -> Fate {
        let keeper = &self.saves.keeper;
        if let Some(Known { source, covers: Some(log), .. }) = keeper.loaded
            && Stamp::of_log(directory, manifest) == Some(log)
        {
            return fate(Some(source), Content::Outdated);
        }
        directory.first_file(manifest).map_or(Fate::Replace, |path| lock(&keeper.shared).register.fate(&path))
    }

    /// Whether the next start has to know who has written the files.
    fn stores_register(&self) -> bool {
        self.config.yes(key::CLUSTER_ENABLED) || self.config.yes(key::APPENDONLY) || self.saves.keeper.has_log
    }

    fn note_file(&self, file: Known) {
        lock(&self.saves.keeper.shared).register.note(file);
    }

    fn store_register(&self) {
        if self.stores_register() {
            // Without the register the next start keeps more files, and loses none.
            let _ = lock(&self.saves.keeper.shared).register.store();
        }
    }

    /// Returns what is known of a file at the start, and whether an operator has put it there.
    fn look_at(&self, path: PathBuf) -> Option<(Known, bool)> {
        let stamp = Stamp::of(&path)?;
        let source = lock(&self.saves.keeper.shared).register.source(stamp);
        let source = if self.stores_register() { source } else { Some(Source::Written) };
        let fate = fate(source, Content::InUse);
        Some((
            Known { path, stamp, source: source.unwrap_or(Source::Found), fate, covers: None, follows: None },
            source.is_none(),
        ))
    }

    /// Looks at all data files at the start, before any is written. `log` is present if the server has
    /// loaded the append-only file. An error ends the start.
    pub(super) fn survey_files(&mut self, log: Option<(&Directory, &Manifest)>) -> Result<(), String> {
        let place = std::env::current_dir().unwrap_or_default();
        self.saves.keeper.kept_names = names::kept_in(&place).collect();
        self.note_kept_writes();
        let name = self.config.text(key::DBFILENAME);
        lock(&self.saves.keeper.shared).register.check_promise(boot_number(), self.aof.was_cut);
        let mut loaded = self.look_at(place.join(&*name));
        if let Some((directory, manifest)) = log {
            let first = directory.first_file(manifest).and_then(|path| self.look_at(path));
            if let Some((snapshot, is_placed)) = std::mem::replace(&mut loaded, first) {
                let content = if manifest.is_empty() { Content::NotLoaded } else { Content::Hidden };
                // If both were put in place, the append-only file is the backup.
                let is_backup = loaded.as_ref().is_none_or(|(_, is_placed_too)| is_placed && !is_placed_too);
                self.pass_over(snapshot, content, is_backup);
            }
            if loaded.as_ref().is_none_or(|(file, _)| file.source == Source::Found) {
                self.keep_unlisted(directory, manifest)?;
            }
        } else if let Some((snapshot, _)) = &mut loaded {
            let (directory, manifest) = self.log_on_disk();
            let register = &lock(&self.saves.keeper.shared).register;
            snapshot.follows = Stamp::of_log(&directory, &manifest);
            snapshot.covers = snapshot.follows.filter(|log| register.covers(snapshot.stamp, *log));
            if snapshot.source == Source::Logged && snapshot.covers != snapshot.follows {
                // The append-only file beside it has other data.
                snapshot.source = Source::Written;
            }
        }
        if let Some((file, is_backup)) = loaded {
            self.note_file(file.clone());
            (self.saves.keeper.loaded, self.saves.keeper.is_backup) = (Some(file), is_backup);
        }
        self.store_register();
        Ok(())
    }

    /// Notes a snapshot that is not loaded, because the append-only file is.
    fn pass_over(&mut self, mut snapshot: Known, content: Content, is_backup: bool) {
        let is_backup = is_backup && snapshot.source != Source::Logged;
        snapshot.note(content);
        if snapshot.fate != Fate::Replace {
            self.log.warning(&format!(
                "I do not load {}, because appendonly is yes. I keep that file. To use its keys, start me with \
                 appendonly no, and then send CONFIG SET appendonly yes",
                snapshot.path.display()
            ));
            self.saves.keeper.unused = is_backup.then(|| snapshot.clone());
        }
        self.note_file(snapshot);
    }

    /// Moves the files away that the manifest does not name, because new files could get their names.
    pub(super) fn keep_unlisted(&mut self, directory: &Directory, manifest: &Manifest) -> Result<(), String> {
        let failed = |e: io::Error| not_kept(directory.path(), &e);
        let mut files = directory.unlisted(manifest).map_err(failed)?;
        files.retain(|file| has_content(file));
        if !files.is_empty() {
            let kept = names::keep_files(directory.path(), &files, Fate::Keep).map_err(failed)?;
            files.iter().try_for_each(disk::remove_file).map_err(failed)?;
            let text = "I have not loaded the append-only files that no manifest names. I keep them in";
            self.log.warning(&format!("{text} {}", kept.display()));
            self.count_as_kept(&kept);
        }
        Ok(())
    }

    /// Keeps the append-only directory unless it is replaceable, because a rewrite follows.
    pub(super) fn keep_aof(&mut self, directory: &Directory) -> Result<(), String> {
        // An operator may have replaced the manifest since it was read.
        let manifest = directory.read_manifest().unwrap_or_default();
        let Some(path) = directory.first_file(&manifest) else { return Ok(()) };
        let fate = self.fate_of_log(directory, &manifest);
        let Some(stamp) = Stamp::of(&path).filter(|_| fate != Fate::Replace) else { return Ok(()) };
        let kept = directory.files().and_then(|files| names::keep_files(directory.path(), &files, fate));
        let kept = kept.map_err(|e| not_kept(directory.path(), &e))?;
        let source = if fate == Fate::Keep { Source::Found } else { Source::Logged };
        self.note_file(Known { path, stamp, source, fate: Fate::Replace, covers: None, follows: None });
        self.note_kept(directory.path(), &kept, fate);
        Ok(())
    }

    /// Keeps a journal that could not be loaded. Returns whether that has succeeded.
    pub(super) fn keep_journal(&mut self, path: &Path) -> bool {
        let kept = names::keep_file(path, &path.with_extension("journal"), Fate::Keep)
            .map(|kept| self.note_kept(path, &kept, Fate::Keep));
        kept.inspect_err(|e| self.log.warning(&not_kept(path, e))).is_ok()
    }

    /// Logs the files that an [`Installer`] has kept.
    pub(super) fn log_kept_files(&mut self) {
        let kept = std::mem::take(&mut lock(&self.saves.keeper.shared).kept);
        kept.iter().for_each(|(old, new, fate)| self.note_kept(old, new, *fate));
    }

    /// Returns the size of the kept files that are still there. Without any, it does not touch the disk.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.saves.keeper.kept_names.iter().map(|name| names::bytes_of(name)).fold(0, u64::saturating_add)
    }

    /// Returns the name of the file in which a replica saves the writes that its master has lost.
    pub(crate) fn kept_writes_name(&self) -> String {
        format!("{}{BEFORE_SYNC}", self.config.text(key::DBFILENAME))
    }

    /// Counts that file among the kept ones, if it exists.
    pub(crate) fn note_kept_writes(&mut self) {
        let path = std::env::current_dir().unwrap_or_default().join(self.kept_writes_name());
        if path.exists() {
            self.count_as_kept(&path);
        }
    }

    /// Returns the path of such a file, or of an earlier one, until the operator has removed them.
    pub(crate) fn kept_writes(&self) -> Option<String> {
        let has_label =
            |path: &&PathBuf| path.file_name().is_some_and(|it| it.to_string_lossy().contains(BEFORE_SYNC));
        let path = self.saves.keeper.kept_names.iter().filter(has_label).find(|it| it.exists())?;
        Some(path.display().to_string().replace(char::is_control, "?"))
    }

    fn count_as_kept(&mut self, name: &Path) {
        let names = &mut self.saves.keeper.kept_names;
        names.retain(|it| it.exists());
        names.insert(name.to_owned());
    }

    fn note_kept(&mut self, old: &Path, new: &Path, fate: Fate) {
        self.count_as_kept(new);
        let advice = match fate {
            Fate::KeepLatest => {
                format!("Rename that if you need it: only the latest {LATEST_FILES} of these stay")
            }
            _ => "Remove that when you no longer need it".to_owned(),
        };
        self.log.warning(&format!(
            "{} may have data that I do not have, so I keep it as {}. {advice}",
            old.display(),
            new.display()
        ));
        let Keeper { loaded, unused, .. } = &mut self.saves.keeper;
        for file in loaded.iter_mut().chain(unused) {
            if let Ok(within) = file.path.strip_prefix(old) {
                file.path = new.iter().chain(within).collect();
            }
        }
    }

    /// Notes that a peer knows of later files than those that were loaded.
    pub(crate) fn note_old_files(&mut self) {
        let keeper = &mut self.saves.keeper;
        if keeper.had_keys && !std::mem::replace(&mut keeper.is_backup, true) {
            self.note_content(Content::Old);
        }
    }

    /// Notes that keys are dropped at the word of another node.
    pub(crate) fn note_dropped_data(&mut self) {
        self.note_content(Content::Dropped);
    }

    /// Notes what has become of the content of the file that was loaded.
    fn note_content(&mut self, content: Content) {
        let Some(file) = &mut self.saves.keeper.loaded else { return };
        self.saves.keeper.has_dropped_loaded = true;
        let before = file.fate;
        file.note(content);
        if file.fate != before {
            let file = file.clone();
            self.note_file(file);
            self.store_register();
        }
    }

    /// Prepares for a dump that replaces all data.
    pub(crate) fn keep_files_before_dump(&mut self) -> Result<(), String> {
        self.note_dropped_data();
        if self.replication.master().is_none() && self.saves.keeper.had_keys {
            self.note_content(Content::Superseded);
        }
        match self.aof.is_on() {
            true => self.lock_aof().and_then(|directory| self.keep_aof(&directory)),
            false => Ok(()),
        }
    }

    /// Notes that this master does not serve the keys that it has loaded.
    pub(crate) fn note_files_unused(&mut self) {
        let keeper = &mut self.saves.keeper;
        if keeper.is_backup && keeper.had_keys {
            keeper.unused.clone_from(&keeper.loaded);
            self.unused_backup().inspect(|text| self.log.warning(text));
        }
    }

    /// Says where a restored backup is whose keys this node does not serve, and how to restore it.
    pub(crate) fn unused_backup(&self) -> Option<String> {
        let keeper = &self.saves.keeper;
        let file = keeper.unused.as_ref().filter(|file| file.is_there())?;
        let was_loaded = keeper.loaded.as_ref().is_some_and(|loaded| loaded.stamp == file.stamp);
        let (path, name) = match was_loaded && self.aof.is_on() {
            true => (file.path.parent()?, self.config.text(key::APPENDDIRNAME)),
            false => (&*file.path, self.config.text(key::DBFILENAME)),
        };
        let (why, more) = match was_loaded {
            true => ("another node of my shard had later writes", ""),
            false => ("appendonly is yes", " and appendonly no. Then send it CONFIG SET appendonly yes"),
        };
        let text = format!(
            "I do not use the backup {}, because {why}. To restore it, stop all nodes of the shard, give it to \
             the master as {name}, and start that first, with {} no{more}",
            path.display(),
            key::CLUSTER_START_ASKS_PEERS.name
        );
        Some(text.replace(char::is_control, "?"))
    }
}

impl Server<'_> {
    /// Notes that the data in memory is that of the files.
    pub(super) fn note_loaded_keys(&mut self) {
        self.control.saves.keeper.had_keys = self.has_keys();
    }
}
