//! Creates random requests for each command of the table that writes or reads keys.

use slotproof_node::engine::Flag;

use crate::current_data::peers;
use crate::hostile_arguments::{NUMBERS, WORDS};
use crate::in_process::command_table::everything;
use crate::support::grammar::{self, Fields, KEYS};
use crate::support::{Dice, TestServer};

pub(crate) type Request = Vec<Vec<u8>>;

/// The requests that fill each of the [`KEYS`], with the group of commands for its type. `#` stands for
/// the key. A part in brackets is repeated, with another number for each `%`.
const VALUES: [(&str, &str); 10] = [
    ("string", "SET # 10"),
    ("hyperloglog", "PFADD # [%]"),
    ("list", "RPUSH # a b c 1 2 [%]"),
    ("set", "SADD # [%]; SADD # a b c"),
    ("hash", "HSET # a 1 b 2 c x [% %]; HPEXPIRE # 300 FIELDS 2 a 1"),
    ("sorted-set", "ZADD # 1 a 2 b 3 c [% %]"),
    ("sorted-set", "ZADD # 0 a 0 b -0 c [-0 %]"),
    ("geo", "GEOADD # 1 2 a 1.5 2 b -2 3 c [1.% 2.% %]"),
    (
        "stream",
        "XADD # 1 f v; XADD # 2 f v; XADD # 3 g w; XADD # 4 f v; XADD # 5 f v; XADD # 6 f v; XGROUP CREATE # g 0; \
         XGROUP CREATE # h 2; XREADGROUP GROUP g a COUNT 3 STREAMS # >",
    ),
    ("set", "SADD # 1 2 3 [%]"),
];

/// Requests that the grammar seldom or never forms, in the notation of [`peers::request`].
const RARE: &str = "SORT k<2|3|5|9> BY <w*|w*|h1|no> <GET w*|GET #|> <ALPHA|ALPHA|> <LIMIT 1 3|> STORE o
    SET w<a|b|c|1|2> <n> <PX 20|PX 200|>; ZRANGESTORE k6 k5 <-|[1|(3> <+|[5|(7> BYLEX <LIMIT 1 40|>
    ZREMRANGEBYLEX k5 [<n> [<n>; ZUNIONSTORE k6 2 k5 k6 WEIGHTS <-1|0|0.1> <-1|inf>
    XTRIM k8 <MAXLEN|MINID> <~|> <n> <ACKED|DELREF|KEEPREF|>; XSETID k8 <n>; XADD k8 <n>-<n> f v
    XADD k8 <MAXLEN|MINID> <~|> <n> <ACKED|DELREF|> <*|*|*|18446744073709551615-18446744073709551615> f v
    XGROUP SETID k8 <g|h> <$|0>; XACK k8 g <n> <n> <n>";

/// Runs the requests in its arguments. The number of its words stands before each.
const SCRIPT: &str = "local i = 1 while i <= #ARGV do local n = tonumber(ARGV[i]) \
                      redis.pcall(unpack(ARGV, i + 1, i + n)) i = i + n + 1 end";

/// A command of the table.
struct Known {
    name: String,
    group: &'static str,
    arguments: Vec<Fields>,
}

/// A source of requests.
pub(crate) struct Workload {
    pub(crate) dice: Dice,
    /// The names of write commands that are chosen more often than the others.
    pub(crate) favoured: Vec<String>,
    writes: Vec<Known>,
    reads: Vec<Known>,
    /// The server that MIGRATE moves keys to.
    target: TestServer,
    /// A payload of each key for RESTORE, and one for FUNCTION RESTORE.
    payloads: Vec<Vec<u8>>,
    functions: Vec<u8>,
    /// How many requests the generators of other tests have made, and the last id of their stream.
    step: usize,
    last_id: usize,
}

pub(crate) fn words(line: &str) -> Request {
    line.split_whitespace().map(Vec::from).collect()
}

fn library(name: &str) -> String {
    format!("#!lua name={name}\nredis.register_function('{name}', function(KEYS, ARGV) {SCRIPT} end)")
}

impl Workload {
    pub(crate) fn new(seed: u64) -> Self {
        let target = TestServer::start(&[]);
        let (mut writes, mut reads) = (Vec::new(), Vec::new());
        for (name, arguments) in grammar::commands(&mut target.client()) {
            let command = everything().find(|command| command.full_name == name).expect("a command");
            let known = Known { name, group: command.spec.group, arguments };
            match () {
                // Scripts enclose the other commands.
                () if command.has(Flag::IsScript) || command.has(Flag::IsShardPubSub) => {}
                () if command.has(Flag::Write) => writes.push(known),
                () if command.takes_keys() && command.spec.flags.contains("readonly") => reads.push(known),
                () => {}
            }
        }
        let (mut client, mut dice) = (target.client(), Dice(seed));
        let mut payloads = Vec::new();
        for (at, key) in KEYS.iter().enumerate() {
            for request in Self::fill_key(&mut dice, at).into_iter().filter(|it| it[0] != b"PEXPIRE") {
                client.run_args(&Vec::from_iter(request.iter().map(Vec::as_slice)));
            }
            client.send(&[b"DUMP", key.as_bytes()]);
            payloads.push(client.bulk().expect("a payload"));
        }
        client.run_args(&[b"FUNCTION", b"LOAD", library("b").as_bytes()]);
        client.send(&[b"FUNCTION", b"DUMP"]);
        let functions = client.bulk().expect("a payload");
        Self { dice, favoured: Vec::new(), writes, reads, target, payloads, functions, step: 0, last_id: 0 }
    }

    /// Returns the names of all commands that write.
    pub(crate) fn write_commands(&self) -> impl Iterator<Item = &str> {
        self.writes.iter().map(|known| known.name.as_str())
    }

    /// Returns requests that give all keys their values.
    pub(crate) fn fill(&mut self) -> Vec<Request> {
        (self.step, self.last_id) = (0, 0);
        let mut all: Vec<_> = (0..KEYS.len()).flat_map(|at| Self::fill_key(&mut self.dice, at)).collect();
        all.push(vec!["FUNCTION".into(), "LOAD".into(), "REPLACE".into(), library("a").into()]);
        all
    }

    /// Returns requests that replace a key by a small or a large value, which may expire soon.
    fn fill_key(dice: &mut Dice, at: usize) -> Vec<Request> {
        let (key, size) = (KEYS[at], dice.of(&[1, 1, 1, 5, 5, 5, 20, 600]));
        let mut text = VALUES[at].1.replace('#', key);
        if let Some((before, rest)) = text.split_once('[')
            && let Some((part, after)) = rest.split_once(']')
        {
            let mut filled = before.to_owned();
            for piece in format!("{part} ").repeat(size).split_inclusive('%') {
                filled += &piece.replace('%', &dice.below(2 * size).to_string());
            }
            text = filled + after;
        }
        let expiry = dice.percent(25).then(|| format!("PEXPIRE {key} {}", 1 + dice.below(300)));
        let lines = text.split(';').chain(expiry.as_deref());
        [words(&format!("DEL {key}"))].into_iter().chain(lines.map(words)).collect()
    }

    /// Returns the next requests: one alone, a transaction, a script, or a new value for a key.
    pub(crate) fn next_requests(&mut self) -> Vec<Request> {
        let count = 1 + self.dice.below(4);
        let head: Request = match self.dice.below(20) {
            0..4 => {
                let at = self.dice.below(KEYS.len());
                return Self::fill_key(&mut self.dice, at);
            }
            4 | 5 => {
                let queued = Vec::from_iter((0..count).map(|_| self.request()));
                return [vec![words("MULTI")], queued, vec![words("EXEC")]].concat();
            }
            6 => vec!["EVAL".into(), SCRIPT.into(), "0".into()],
            7 => words("FCALL a 0"),
            _ => return vec![self.request()],
        };
        let calls = (0..count).map(|_| self.request());
        let calls = calls.flat_map(|call| [call.len().to_string().into()].into_iter().chain(call));
        vec![head.into_iter().chain(calls).collect()]
    }

    fn request(&mut self) -> Request {
        let dice = &mut self.dice;
        let known = match dice.below(20) {
            0..6 if !self.favoured.is_empty() => {
                let name = &self.favoured[dice.below(self.favoured.len())];
                self.writes.iter().find(|known| known.name == *name).expect("a write command")
            }
            0..12 => &self.writes[dice.below(self.writes.len())],
            12 => &self.reads[dice.below(self.reads.len())],
            13 | 14 => {
                self.step += 1;
                return words(&crate::streams::request(dice, self.step));
            }
            choice => {
                let lists = [peers::COMMON, peers::OF_REDIS, peers::OF_VALKEY, RARE];
                let lists = &lists[if choice < 17 { 0 } else { 3 }..];
                let patterns = Vec::from_iter(lists.iter().flat_map(|list| list.split([';', '\n'])));
                return words(&peers::request(dice.of(&patterns), dice, &mut self.last_id));
            }
        };
        let choose = |dice: &mut Dice, kind: &str, name: &str| word(dice, known, kind, name);
        let mut request = grammar::request(dice, &known.name, &known.arguments, &choose);
        // The number of fields or ids is correct in most requests.
        if let Some(at) = request.iter().position(|word| word == "FIELDS" || word == "IDS") {
            let rest =
                request.iter().skip(at + 2).take_while(|word| *word != "FORCE" && *word != "RETRYCOUNT");
            let count = rest.count() / if known.name == "hsetex" { 2 } else { 1 };
            request.iter_mut().skip(at + 1).take(1).for_each(|word| *word = count.to_string());
        }
        if request.len() > 1 && dice.percent(15) {
            let at = 1 + dice.below(request.len() - 1);
            request[at] = if dice.percent(60) { dice.of(&NUMBERS) } else { dice.of(&WORDS) }.into();
        }
        let mut request = Request::from_iter(request.into_iter().map(String::into_bytes));
        let mut put =
            |at: usize, word: &[u8]| request.iter_mut().skip(at).take(1).for_each(|it| *it = word.into());
        match known.name.as_str() {
            "restore" | "restore-asking" => put(3, &self.payloads[dice.below(self.payloads.len())]),
            "function|restore" => put(2, &self.functions),
            "migrate" => {
                put(1, b"127.0.0.1");
                put(2, self.target.port.to_string().as_bytes());
                put(5, b"60000");
            }
            _ => {}
        }
        request
    }
}

/// Returns a word that makes sense for an argument, if the usual words of its type seldom do.
fn word(dice: &mut Dice, command: &Known, kind: &str, name: &str) -> Option<String> {
    let choices: &[&str] = match (kind, name) {
        ("oneof" | "block" | "pure-token", _) => return None,
        ("key", _) => {
            let group = if command.group == "bitmap" { "string" } else { command.group };
            let keys = KEYS.iter().zip(VALUES).filter(|(_, (of, _))| *of == group).map(|(key, _)| *key);
            let keys = Vec::from_iter(keys);
            return (!keys.is_empty() && dice.percent(80)).then(|| dice.of(&keys).into());
        }
        (_, "function-code") => return Some(library(dice.of(&["a", "b"]))),
        _ if dice.percent(10) => return None,
        (_, "library-name" | "member" | "field" | "pivot") => &["a", "b", "c", "1"],
        (_, "group" | "groupname") => &["g", "g", "g", "h", "i"],
        (_, "consumer" | "consumername") => &["a", "a", "b", "c", ""],
        (_, "id") if command.name == "xreadgroup" => &[">", ">", ">", "0", "2"],
        ("string", "id" | "last-id" | "start" | "threshold" | "max_deleted_entry_id") => {
            &["0", "1", "2", "3", "4", "5", "6", "7"]
        }
        (_, "min-idle-time" | "ms") => &["0", "0", "50"],
        (_, "milliseconds" | "ttl") => &["1", "30", "500"],
        (_, "seconds") => &["1", "100"],
        (_, "offset" | "increment" | "decrement" | "count" | "index" | "stop") => &["0", "1", "2", "3"],
        (_, "value") if command.group == "bitmap" => &["0", "1"],
        (_, "encoding") => &["u8", "i5", "i64"],
        (_, "operation") => &["AND", "OR", "XOR", "NOT", "DIFF", "ONE"],
        (_, "subcommand") => &["TODENSE", "GETREG"],
        (_, "weight" | "score") => &["0", "-0", "1", "-1", "0.1", "1e308"],
        (_, "longitude" | "latitude") => &["1", "1.5", "2", "2.5"],
        (_, "radius" | "width" | "height") => &["50", "500"],
        (_, "timeout") => &["0"],
        (_, "index1" | "index2" | "db" | "destination-db") => &["0", "1"],
        (_, "min") if command.name.ends_with("lex") => &["-", "[1", "(3", "[a"],
        (_, "max") if command.name.ends_with("lex") => &["+", "[5", "(7", "[b"],
        _ => return None,
    };
    Some(dice.of(choices).into())
}
