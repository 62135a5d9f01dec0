//! The names that rules can use: those of this server, and those that only other servers have.

use std::collections::BTreeMap;

/// The categories of commands, in the order of ACL CAT.
pub(crate) const CATEGORIES: &str = "keyspace read write set sortedset list hash string bitmap hyperloglog geo \
                                     stream pubsub admin fast slow blocking dangerous connection transaction \
                                     scripting";

/// The categories that Redis 8.8, Valkey 9.1 and their usual modules add.
const FOREIGN_CATEGORIES: &str = "array bloom cms cuckoo json search tdigest timeseries topk";

/// The commands of Redis 7.0 to 8.8 and of Valkey 9.1 that this server may lack.
const FOREIGN_COMMANDS: &str = "\
    arcount ardel ardelrange arget argetrange argrep arinfo arinsert arlastitems arlen armget armset arnext arop \
    arring arscan arseek arset client|capa client|import-source cluster|flushslot cluster|migration \
    cluster|myshardid cluster|slot-stats clusterscan commandlog commandlog|get commandlog|help commandlog|len \
    commandlog|reset delex delifeq digest hexpire hexpireat hexpiretime hgetdel hgetex hotkeys hotkeys|get \
    hotkeys|help hotkeys|reset hotkeys|start hotkeys|stop hpersist hpexpire hpexpireat hpexpiretime hpttl hsetex \
    httl increx lolwut module module|help module|list module|load module|loadex module|unload msetex pfdebug \
    pfselftest script|debug script|show sflush trimslots vadd vcard vdim vemb vgetattr vinfo vismember vlinks \
    vrandmember vrange vrem vsetattr vsim waitaof xackdel xcfgset xdelex xidmprecord xnack";

/// Pairs of a name and a command. A rule that forbids the name also forbids the command, because
/// its author meant to forbid what this command does. A rule that allows the name does not allow it.
const ALSO_FORBIDDEN: [(&str, &str); 5] = [
    // WAIT is in this category since Redis 7.2.
    ("@blocking", "wait"),
    ("cluster|setslot", "cluster|setslotsrange"),
    ("cluster|migration", "cluster|migrateslots"),
    ("cluster|migration", "cluster|cancelslotmigrations"),
    ("cluster|migration", "cluster|getslotmigrations"),
];

/// A command or subcommand of this server.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) id: usize,
    /// The original name, whatever `rename-command` says. A subcommand is `container|subcommand`.
    pub(crate) name: &'static str,
    /// Its categories, with spaces between them.
    pub(crate) categories: &'static str,
    /// The categories of its container. A rule for the container holds for the subcommand too.
    pub(crate) inherited: &'static str,
    pub(crate) has_subcommands: bool,
}

impl Entry {
    /// Whether a rule that allows this name, which is a command or `@category`, allows the entry.
    pub(super) fn is_in(&self, name: &[u8]) -> bool {
        match name.strip_prefix(b"@") {
            Some(category) => lists(self.categories, category) || lists(self.inherited, category),
            None => is_part_of(self.name.as_bytes(), name),
        }
    }

    /// Whether a rule that forbids this name forbids the entry.
    pub(super) fn is_forbidden_with(&self, name: &[u8]) -> bool {
        self.is_in(name) || ALSO_FORBIDDEN.iter().any(|pair| pair.0.as_bytes() == name && pair.1 == self.name)
    }
}

/// The commands and subcommands of this server.
#[derive(Debug)]
pub(crate) struct Catalog(BTreeMap<&'static [u8], Entry>);

impl Catalog {
    pub(crate) fn new(entries: impl Iterator<Item = Entry>) -> Self {
        Self(entries.map(|entry| (entry.name.as_bytes(), entry)).collect())
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.0.values()
    }

    pub(super) fn find(&self, name: &[u8]) -> Option<&Entry> {
        self.0.get(name)
    }

    /// Returns the commands of a category, or `None` if this server has no such category.
    pub(crate) fn members(&self, category: &[u8]) -> Option<Vec<&'static str>> {
        let members = self.entries().filter(|entry| lists(entry.categories, category));
        lists(CATEGORIES, category).then(|| members.map(|entry| entry.name).collect())
    }

    /// Whether this or another server has a command or `@category`. Any other name is a mistake: if
    /// `-flushal` were accepted, its author would believe that FLUSHALL is forbidden.
    pub(super) fn knows(&self, name: &[u8]) -> bool {
        match name.strip_prefix(b"@") {
            Some(category) => lists(CATEGORIES, category) || lists(FOREIGN_CATEGORIES, category),
            None => self.find(name).is_some() || lists(FOREIGN_COMMANDS, name) || is_of_module(name),
        }
    }
}

/// Whether a name has the form of the commands of modules, such as `json.set`.
fn is_of_module(name: &[u8]) -> bool {
    let is_word = |word: &[u8]| {
        !word.is_empty() && word.iter().all(|b| b.is_ascii_alphanumeric() || b"_-|".contains(b))
    };
    let mut words = name.split(|&b| b == b'.');
    matches!((words.next(), words.next(), words.next()), (Some(module), Some(command), None)
        if is_word(module) && !module.contains(&b'|') && is_word(command))
}

/// Whether `name` is `whole`, or `whole|something`.
pub(super) fn is_part_of(name: &[u8], whole: &[u8]) -> bool {
    matches!(name.strip_prefix(whole), Some([] | [b'|', ..]))
}

fn lists(list: &str, word: &[u8]) -> bool {
    list.split_ascii_whitespace().any(|listed| listed.as_bytes() == word)
}
