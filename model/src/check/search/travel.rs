//! Lets the states of a world go to another process, in which its contents have other numbers.
//!
//! A writer numbers the contents in the order in which it first writes them. A part is written with
//! these numbers, behind the contents that its reader lacks.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::io;

use crate::check::explore::{Identity, Mix, Pair, Parts, Resources, Travels, read_number, write_number};
use crate::check::world::World;
use crate::check::world::reduce::symmetry::Symmetry;
use crate::check::world::state::Rest;
use crate::check::world::store::messages::{Messages, What};
use crate::check::world::store::parts::{MESSAGES, REST};
use crate::check::world::store::tables::{Content, Kind, Renumber};
use crate::types::id::mix64;

type Map<K, V> = HashMap<K, V, BuildHasherDefault<Mix>>;

/// For each table: the reader's number of a content by this process's number.
#[derive(Default)]
pub struct Written([Map<u32, u32>; Kind::ALL.len()]);

/// For each table: this process's number of a content by the writer's number.
#[derive(Default)]
pub struct Read([Vec<u32>; Kind::ALL.len()]);

impl Read {
    /// Runs work that replaces the writer's numbers. It is an error if one of them is unknown.
    fn translating<T>(&self, work: impl FnOnce(Renumber<'_>) -> T) -> io::Result<T> {
        let mut is_unknown = false;
        let value = work(&mut |kind, number| {
            let own = self.0[kind as usize].get(number as usize).copied();
            is_unknown |= own.is_none();
            own.unwrap_or(0)
        });
        if is_unknown { Err(io::Error::other("a state has an unknown content")) } else { Ok(value) }
    }
}

/// What a process remembers of the states that it has sent or received.
#[derive(Default)]
pub struct Cache {
    /// For each table, the digest of a content by its number.
    digests: [Map<u32, u32>; Kind::ALL.len()],
    /// Each rest with exchangeable nodes in order, and the ways that lead to this order.
    ordered: Map<u32, (u32, u32)>,
    /// The messages after these ways, by the numbers of the messages and of the ways.
    renamed: Map<(u32, u32), u32>,
}

impl World {
    /// Returns the identity of the world, if its states can go where these resources take them.
    pub(super) fn identity_with(&self, resources: &Resources<'_>) -> io::Result<Identity> {
        if resources.mesh.is_some() {
            self.world_digest()?;
        }
        if resources.storage.checkpoint.is_some() && self.own.has_rule() {
            return Err(io::Error::other("a world with a rule of another crate has no checkpoints"));
        }
        Ok(self.identity())
    }

    pub(super) fn identity(&self) -> Identity {
        let left_out = match self.left_out.as_slice() {
            [] => "all steps".into(),
            texts => format!("no steps with the texts {texts:?}"),
        };
        Identity {
            name: format!("{} under the rules {}", self.scenario.name, self.scenario.rules),
            model: format!("{:?}", self.scenario),
            options: vec![left_out],
        }
    }

    /// Appends the bytes that `encode` makes with the reader's numbers, behind the contents that it lacks.
    pub(super) fn write_value(
        &self,
        written: &mut Written,
        out: &mut Vec<u8>,
        encode: impl FnOnce(Renumber<'_>) -> Vec<u8>,
    ) {
        let bytes = encode(&mut |kind, n| self.write_content(written, kind, n, out));
        write_piece(&bytes, false, out);
    }

    /// Reads what [`Self::write_value`] has written.
    pub(super) fn read_value<T>(
        &self,
        read: &mut Read,
        input: &mut &[u8],
        decode: impl FnOnce(&[u8], Renumber<'_>) -> T,
    ) -> io::Result<T> {
        loop {
            let (bytes, is_content) = read_piece(input)?;
            if !is_content {
                return read.translating(|own| decode(bytes, own));
            }
            let mut content: Content = postcard::from_bytes(bytes).map_err(io::Error::other)?;
            read.translating(|own| self.renumber_content(&mut content, own))?;
            read.0[content.kind() as usize].push(self.add_content(content));
        }
    }

    /// Returns the encoding of a part with other numbers for its contents.
    fn renumbered(&self, part: usize, bytes: &[u8], new: Renumber<'_>) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        if part == REST {
            let mut rest = Rest::decode(bytes, self.shape);
            self.renumber_rest(&mut rest, new);
            rest.encode(self.shape, &mut out);
        } else {
            let mut messages = Messages::decode(bytes);
            messages.retain(|item| {
                item.renumber(new);
                true
            });
            messages.encode(&mut out);
        }
        out
    }

    /// Returns the bytes of a content with other numbers for the contents in it.
    fn content_bytes(&self, kind: Kind, number: u32, new: Renumber<'_>) -> Vec<u8> {
        let mut content = self.content(kind, number);
        self.renumber_content(&mut content, new);
        postcard::to_vec(&content).expect("each content can be written")
    }

    /// Returns the reader's number of a content, and appends the content if the reader lacks it.
    fn write_content(&self, written: &mut Written, kind: Kind, number: u32, out: &mut Vec<u8>) -> u32 {
        if let Some(&known) = written.0[kind as usize].get(&number) {
            return known;
        }
        let bytes =
            self.content_bytes(kind, number, &mut |kind, n| self.write_content(written, kind, n, out));
        write_piece(&bytes, true, out);
        let next = written.0[kind as usize].len() as u32;
        written.0[kind as usize].insert(number, next);
        next
    }

    /// Returns a digest of a content, in which each other content counts with its digest. It has
    /// 24 bits, because some contents have no room for a longer number.
    fn content_digest(&self, cache: &mut Cache, kind: Kind, number: u32) -> u32 {
        if let Some(&known) = cache.digests[kind as usize].get(&number) {
            return known;
        }
        let bytes = self.content_bytes(kind, number, &mut |kind, n| self.content_digest(cache, kind, n));
        *cache.digests[kind as usize].entry(number).or_insert(digest_of(bytes) as u32 >> 8)
    }

    /// Returns a digest of the stale headers under way, if there are any.
    fn parked_digest(&self, cache: &mut Cache, messages: &Messages) -> Option<u64> {
        messages.iter().fold(None, |digest, item| {
            let What::Parked(header) = item.what else { return digest };
            let own = self.content_digest(cache, Kind::Header, header) << 8 | u32::from(item.link);
            Some(mix64(digest.unwrap_or(0) ^ u64::from(own)))
        })
    }

    /// Returns a digest of the first nodes that run at the start, and of what changes rarely.
    fn nodes_digest(&self, cache: &mut Cache, rest: &Rest, nodes: usize) -> u64 {
        let rare = (rest.nodes.map(|cell| cell.life as u8), rest.operators.map(|it| it.at), rest.schedule);
        let cells = rest.nodes.iter().zip(&self.scenario.nodes).filter(|(_, spec)| !spec.down).take(nodes);
        cells.fold(digest_of(rare), |digest, (cell, _)| {
            mix64(digest ^ u64::from(self.content_digest(cache, Kind::Node, cell.state)))
        })
    }

    /// Returns a digest of a rest that stays the same when exchangeable nodes change places.
    fn symmetric_digest(&self, cache: &mut Cache, symmetry: &Symmetry, rest: &Rest) -> u64 {
        let of_node = |node: usize| {
            let cell = rest.nodes[node];
            let images = symmetry.contents(&self.contents, cell.state).iter();
            let content = images.map(|&image| self.content_digest(cache, Kind::Node, image)).min();
            let cuts = (rest.cut_in >> node & 1, rest.cut_out >> node & 1);
            digest_of((content, cell.life as u8, cuts, cell.suspectable_after_pause.count_ones()))
        };
        digest_of((rest.budgets, (0..self.shape.nodes).map(of_node).fold(0, u64::wrapping_add)))
    }
}

impl Travels for World {
    type Written = Written;
    type Read = Read;
    type Cache = Cache;

    const KEEPS_REPRESENTATIVES: bool = true;

    fn world_digest(&self) -> io::Result<u64> {
        if !self.own.is_empty() {
            return Err(io::Error::other("a world with an extension can be explored only by one process"));
        }
        // A schedule ranks nodes by their places, and each process gives them other places.
        if self.shape.schedules && self.symmetry.is_some() {
            return Err(io::Error::other("only one process can explore `symmetric` with `schedules`"));
        }
        let Identity { model, options, .. } = self.identity();
        Ok(digest_of((model, options)))
    }

    fn digest(&self, cache: &mut Cache, first: &[u8]) -> u64 {
        match &self.symmetry {
            Some(symmetry) => self.symmetric_digest(cache, symmetry, &Rest::decode(first, self.shape)),
            None => {
                digest_of(self.renumbered(REST, first, &mut |kind, n| self.content_digest(cache, kind, n)))
            }
        }
    }

    /// A step changes one node and few messages. So the owner depends on only as much as it takes to divide
    /// the states evenly, and on the part that has the most values: then each process has its own ones.
    fn route(&self, cache: &mut Cache, part: usize, bytes: &[u8], processes: usize) -> Option<u64> {
        let nodes = processes.next_power_of_two().ilog2().max(2) as usize;
        match part {
            MESSAGES if self.symmetry.is_some() || self.scenario.stale_headers < 2 => None,
            MESSAGES => self.parked_digest(cache, &Messages::decode(bytes)),
            _ if self.symmetry.is_some() || nodes > self.shape.nodes => Some(self.digest(cache, bytes)),
            _ => Some(self.nodes_digest(cache, &Rest::decode(bytes, self.shape), nodes)),
        }
    }

    fn forget_parts(cache: &mut Cache) {
        *cache = Cache { digests: std::mem::take(&mut cache.digests), ..Cache::default() };
    }

    /// A checkpoint has all contents in their order, so that a new world gives them the same numbers.
    fn write_tables(&self, written: &mut Written, is_checkpoint: bool, out: &mut Vec<u8>) {
        for kind in Kind::ALL.into_iter().filter(|_| is_checkpoint) {
            for number in written.0[kind as usize].len()..self.table_len(kind) {
                self.write_content(written, kind, number as u32, out);
            }
        }
        write_piece(&[], false, out);
    }

    fn read_tables(&self, read: &mut Read, is_checkpoint: bool, input: &mut &[u8]) -> io::Result<()> {
        self.read_value(read, input, |_, _| ())?;
        let is_kept = |numbers: &Vec<u32>| numbers.iter().copied().eq(0..numbers.len() as u32);
        if is_checkpoint && self.symmetry.is_some() && !read.0.iter().all(is_kept) {
            return Err(io::Error::other("a world with exchangeable nodes was explored before"));
        }
        Ok(())
    }

    fn write_part(&self, written: &mut Written, part: usize, bytes: &[u8], out: &mut Vec<u8>) {
        self.write_value(written, out, |new| self.renumbered(part, bytes, new));
    }

    fn read_part(&self, read: &mut Read, part: usize, input: &mut &[u8]) -> io::Result<Vec<u8>> {
        self.read_value(read, input, |bytes, new| self.renumbered(part, bytes, new))
    }

    /// The order of exchangeable nodes depends on the numbers of contents, so each process has its own.
    #[inline]
    fn representative(&self, cache: &mut Cache, parts: &Parts, state: Pair) -> Pair {
        let Some(symmetry) = &self.symmetry else { return state };
        let ([rest, messages], mut bytes) = (state.halves(), Vec::new());
        let (rest, ways) = *cache.ordered.entry(rest).or_insert_with(|| {
            let (ordered, ways) =
                symmetry.rest_in_order(&self.contents, &Rest::decode(parts.get(REST, rest), self.shape));
            ordered.encode(self.shape, &mut bytes);
            (parts.number(REST, &bytes), ways)
        });
        if ways == Symmetry::NO_CHANGE {
            return Pair::new(rest, messages);
        }
        let messages = *cache.renamed.entry((messages, ways)).or_insert_with(|| {
            let before = Messages::decode(parts.get(MESSAGES, messages));
            bytes.clear();
            symmetry.messages_in_order(&self.contents, &before, ways).encode(&mut bytes);
            parts.number(MESSAGES, &bytes)
        });
        Pair::new(rest, messages)
    }

    fn write_notes(&self) -> Vec<u8> {
        postcard::to_vec(&self.notes()).expect("notes can be written")
    }

    fn read_notes(&self, notes: &[u8]) -> io::Result<()> {
        self.add_notes(postcard::from_bytes(notes).map_err(io::Error::other)?);
        Ok(())
    }
}

/// Returns a digest that is equal in all processes of one build.
fn digest_of(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// Appends the bytes of a content or of a part, behind their length.
fn write_piece(bytes: &[u8], is_content: bool, out: &mut Vec<u8>) {
    write_number((bytes.len() as u64) << 1 | u64::from(is_content), out);
    out.extend_from_slice(bytes);
}

fn read_piece<'a>(input: &mut &'a [u8]) -> io::Result<(&'a [u8], bool)> {
    let word = read_number(input)?;
    let bytes =
        input.split_off(..(word >> 1) as usize).ok_or_else(|| io::Error::other("a state has no end"))?;
    Ok((bytes, word & 1 == 1))
}
