//! Ranges of sorted sets by rank, by score and by name (t_zset.c `zrangeGenericCommand`). Each is
//! first converted to a range of ranks, which takes O(log n).

use super::reply_members;
use crate::commands::collections::{Outcome, Refusal, int, span};
use crate::commands::{Spec, text};
use crate::data::{EventKind, Zset};
use crate::engine::Call;
use crate::resp::Args;

/// The commands of this family.
pub(in crate::commands) const SPECS: &[Spec] = &[
    Spec::new("zcount", 4, "readonly fast", "read sortedset fast", checked!(zcount))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "2.0.0", "Counts the members with scores of a range."),
    Spec::new("zlexcount", 4, "readonly fast", "read sortedset fast", checked!(zlexcount))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "2.8.9", "Counts the members of a range of names."),
    Spec::new("zrange", -4, "readonly", "read sortedset slow", checked!(zrange))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "1.2.0", "Answers the members of a range of ranks, scores or names."),
    Spec::new("zrangestore", -5, "write denyoom", "write sortedset slow", checked!(zrangestore))
        .keys(1, 2, 1, "OW update")
        .second(2, "RO access")
        .about("sorted-set", "6.2.0", "Stores the members of a range."),
    Spec::new("zrangebyscore", -4, "readonly", "read sortedset slow", checked!(zrangebyscore))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "1.0.5", "Answers the members with scores of a range."),
    Spec::new("zrevrangebyscore", -4, "readonly", "read sortedset slow", checked!(zrevrangebyscore))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "2.2.0", "Answers the members with scores of a range, the highest first."),
    Spec::new("zrangebylex", -4, "readonly", "read sortedset slow", checked!(zrangebylex))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "2.8.9", "Answers the members of a range of names."),
    Spec::new("zrevrangebylex", -4, "readonly", "read sortedset slow", checked!(zrevrangebylex))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "2.8.9", "Answers the members of a range of names, the last first."),
    Spec::new("zrevrange", -4, "readonly", "read sortedset slow", checked!(zrevrange))
        .keys(1, 1, 1, "RO access")
        .about("sorted-set", "1.2.0", "Answers the members of a range of ranks, the highest score first."),
    Spec::new("zremrangebyrank", 4, "write", "write sortedset slow", checked!(zremrangebyrank))
        .keys(1, 1, 1, "RW delete")
        .about("sorted-set", "2.0.0", "Removes the members of a range of ranks."),
    Spec::new("zremrangebyscore", 4, "write", "write sortedset slow", checked!(zremrangebyscore))
        .keys(1, 1, 1, "RW delete")
        .about("sorted-set", "1.2.0", "Removes the members with scores of a range."),
    Spec::new("zremrangebylex", 4, "write", "write sortedset slow", checked!(zremrangebylex))
        .keys(1, 1, 1, "RW delete")
        .about("sorted-set", "2.8.9", "Removes the members of a range of names."),
];

/// The type of the ends of a range.
#[derive(Clone, Copy, PartialEq, Eq)]
enum By {
    Rank,
    Score,
    Lex,
}

/// A range. Its lower end comes first.
enum Range<'a> {
    /// Indexes. Negative ones count from the end.
    Rank(i64, i64),
    Score(Edge, Edge),
    Lex(Name<'a>, Name<'a>),
}

/// An end of a range of scores.
#[derive(Clone, Copy)]
struct Edge {
    score: f64,
    excluded: bool,
}

/// An end of a range of names.
#[derive(Clone, Copy)]
enum Name<'a> {
    Lowest,
    Highest,
    Included(&'a [u8]),
    Excluded(&'a [u8]),
}

impl Edge {
    fn parse(arg: &[u8]) -> Result<Self, Refusal> {
        let (number, excluded) = match arg {
            [b'(', number @ ..] => (number, true),
            _ => (arg, false),
        };
        let score = crate::resp::parse_c_double(number);
        score.map(|score| Self { score, excluded }).ok_or_else(|| "min or max is not a float".into())
    }
}

impl<'a> Name<'a> {
    fn parse(arg: &'a [u8]) -> Result<Self, Refusal> {
        match arg {
            b"-" => Ok(Self::Lowest),
            b"+" => Ok(Self::Highest),
            [b'[', name @ ..] => Ok(Self::Included(name)),
            [b'(', name @ ..] => Ok(Self::Excluded(name)),
            _ => Err("min or max not valid string range item".into()),
        }
    }

    /// Returns whether a member is below this end, which is the lower one.
    fn is_above(self, member: &[u8]) -> bool {
        match self {
            Self::Lowest => false,
            Self::Highest => true,
            Self::Included(name) => member < name,
            Self::Excluded(name) => member <= name,
        }
    }

    /// Returns whether a member is within this end, which is the upper one.
    fn reaches(self, member: &[u8]) -> bool {
        match self {
            Self::Lowest => false,
            Self::Highest => true,
            Self::Included(name) => member <= name,
            Self::Excluded(name) => member < name,
        }
    }
}

impl<'a> Range<'a> {
    fn parse(by: By, low: &'a [u8], high: &'a [u8]) -> Result<Self, Refusal> {
        Ok(match by {
            By::Rank => Self::Rank(int(low)?, int(high)?),
            By::Score => Self::Score(Edge::parse(low)?, Edge::parse(high)?),
            By::Lex => Self::Lex(Name::parse(low)?, Name::parse(high)?),
        })
    }

    /// Returns the ranks that the range covers. The second number is excluded.
    fn ranks(&self, zset: &Zset) -> (usize, usize) {
        let (from, to) = match *self {
            Self::Rank(start, end) => span(start, end, zset.len()),
            Self::Score(low, high) => (
                zset.partition_point(|_, s| if low.excluded { s <= low.score } else { s < low.score }),
                zset.partition_point(|_, s| if high.excluded { s < high.score } else { s <= high.score }),
            ),
            Self::Lex(low, high) => {
                (zset.partition_point(|m, _| low.is_above(m)), zset.partition_point(|m, _| high.reaches(m)))
            }
        };
        (from, to.max(from))
    }

    /// Returns whether the ranks depend on the shape of the set in memory, which differs between
    /// servers. Members with different scores are not ordered by name, so a search for a name ends
    /// wherever its path leads.
    fn depends_on_shape(&self, zset: &Zset) -> bool {
        let score = |rank| zset.member_at(rank).map(|(_, score)| score);
        matches!(self, Self::Lex(..)) && score(0) != score(zset.len().saturating_sub(1))
    }
}

/// A request for a range.
struct Request<'a> {
    range: Range<'a>,
    down: bool,
    scores: bool,
    offset: i64,
    /// The largest number of members. A negative number means all.
    limit: i64,
}

/// The options that the name of the command fixes.
#[derive(Clone, Copy)]
struct Fixed {
    by: Option<By>,
    down: Option<bool>,
    store: bool,
}

impl<'a> Request<'a> {
    /// Parses the arguments after the key, which is argument `key`.
    fn parse(args: Args<'a>, key: usize, fixed: Fixed) -> Result<Self, Refusal> {
        let (mut by, mut down) = (fixed.by, fixed.down);
        let (mut scores, mut offset, mut limit) = (false, 0, -1);
        let mut i = key + 3;
        while i < args.len() {
            if !fixed.store && args.is(i, "withscores") {
                scores = true;
            } else if args.is(i, "limit") && args.len() > i + 2 {
                (offset, limit) = (int(&args[i + 1])?, int(&args[i + 2])?);
                i += 2;
            } else if fixed.down.is_none() && down.is_none() && args.is(i, "rev") {
                down = Some(true);
            } else if by.is_none() && args.is(i, "bylex") {
                by = Some(By::Lex);
            } else if by.is_none() && args.is(i, "byscore") {
                by = Some(By::Score);
            } else {
                return Err(text::SYNTAX.into());
            }
            i += 1;
        }
        let (by, down) = (by.unwrap_or(By::Rank), down.unwrap_or(false));
        if limit != -1 && by == By::Rank {
            return Err(
                "syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX".into()
            );
        }
        if scores && by == By::Lex {
            return Err("syntax error, WITHSCORES not supported in combination with BYLEX".into());
        }
        let ends = args.from(key + 1);
        let (first, second) = (ends.get(0).unwrap_or(b""), ends.get(1).unwrap_or(b""));
        // For a descending range of scores or names, the higher end comes first.
        let (low, high) = if down && by != By::Rank { (second, first) } else { (first, second) };
        Ok(Self { range: Range::parse(by, low, high)?, down, scores, offset, limit })
    }

    /// Returns the ranks that the request covers, with the limit applied.
    fn ranks(&self, zset: &Zset) -> (usize, usize) {
        let len = zset.len();
        let (from, to) = self.range.ranks(zset);
        if let Range::Rank(..) = self.range {
            // In a descending range, ranks count from the highest score.
            return if self.down { (len - to, len - from) } else { (from, to) };
        }
        let Ok(offset) = usize::try_from(self.offset) else { return (0, 0) };
        let limit = usize::try_from(self.limit).unwrap_or(usize::MAX);
        let skip = offset.min(to - from);
        if self.down {
            let to = to - skip;
            (to - limit.min(to - from), to)
        } else {
            let from = from + skip;
            (from, from + limit.min(to - from))
        }
    }
}

fn answer(call: &mut Call<'_>, by: Option<By>, down: Option<bool>) -> Outcome {
    let args = call.args;
    let request = Request::parse(args, 1, Fixed { by, down, store: false })?;
    let zset = call.data.find::<Zset>(&args[1])?;
    let (from, to) = zset.map_or((0, 0), |z| request.ranks(z));
    let members = zset.into_iter().flat_map(|z| z.members_in(from, to, request.down));
    reply_members(call.reply, to - from, members, request.scores);
    Ok(())
}

fn zrange(call: &mut Call<'_>) -> Outcome {
    answer(call, None, None)
}

fn zrevrange(call: &mut Call<'_>) -> Outcome {
    answer(call, Some(By::Rank), Some(true))
}

fn zrangebyscore(call: &mut Call<'_>) -> Outcome {
    answer(call, Some(By::Score), Some(false))
}

fn zrevrangebyscore(call: &mut Call<'_>) -> Outcome {
    answer(call, Some(By::Score), Some(true))
}

fn zrangebylex(call: &mut Call<'_>) -> Outcome {
    answer(call, Some(By::Lex), Some(false))
}

fn zrevrangebylex(call: &mut Call<'_>) -> Outcome {
    answer(call, Some(By::Lex), Some(true))
}

fn zrangestore(call: &mut Call<'_>) -> Outcome {
    let args = call.args;
    let request = Request::parse(args, 2, Fixed { by: None, down: None, store: true })?;
    let (limits, mut result, mut ranks) = (call.data.encoding_limits, Zset::default(), None);
    if let Some(zset) = call.data.find::<Zset>(&args[2])? {
        let (from, to) = request.ranks(zset);
        if request.range.depends_on_shape(zset) {
            ranks = Some((from, to));
        }
        // As in Redis, the encoding is chosen in advance if the number of members is known.
        if matches!(request.range, Range::Rank(..)) && to - from > limits.zset_entries {
            result.convert_to_hashtable();
        }
        for (member, score) in zset.members_in(from, to, false) {
            result.insert(&member, score, &limits);
        }
    }
    match ranks {
        Some((from, to)) if from < to => {
            propagate_ranks(call, &[b"ZRANGESTORE", &args[1], &args[2]], from, to)
        }
        Some(_) => call.propagate_instead([b"DEL", &args[1]]),
        None => {}
    }
    call.reply.len(result.len());
    call.data.store(&args[1], result, (EventKind::Zset, "zrangestore"));
    Ok(())
}

/// Propagates a request for the members with ranks `from..to`. There must be at least one.
fn propagate_ranks(call: &mut Call<'_>, head: &[&[u8]], from: usize, to: usize) {
    let ends = [from, to - 1].map(|rank| rank.to_string());
    call.propagate_instead(head.iter().copied().chain(ends.iter().map(String::as_bytes)));
}

fn count(call: &mut Call<'_>, by: By) -> Outcome {
    let args = call.args;
    let range = Range::parse(by, &args[2], &args[3])?;
    let (from, to) = call.data.find::<Zset>(&args[1])?.map_or((0, 0), |z| range.ranks(z));
    call.reply.len(to - from);
    Ok(())
}

fn zcount(call: &mut Call<'_>) -> Outcome {
    count(call, By::Score)
}

fn zlexcount(call: &mut Call<'_>) -> Outcome {
    count(call, By::Lex)
}

fn remove(call: &mut Call<'_>, by: By, event: &'static str) -> Outcome {
    let args = call.args;
    let range = Range::parse(by, &args[2], &args[3])?;
    let (from, to) = call.data.find_to_change::<Zset>(&args[1])?.map_or((0, 0), |z| range.ranks(z));
    if from < to
        && let Some(zset) = call.data.change::<Zset>(&args[1])?
    {
        let depends_on_shape = range.depends_on_shape(zset);
        zset.remove_range(from, to);
        if depends_on_shape {
            propagate_ranks(call, &[b"ZREMRANGEBYRANK", &args[1]], from, to);
        }
        call.data.note(EventKind::Zset, event, &args[1]);
        call.data.drop_if_empty(&args[1]);
    }
    call.reply.len(to - from);
    Ok(())
}

fn zremrangebyrank(call: &mut Call<'_>) -> Outcome {
    remove(call, By::Rank, "zremrangebyrank")
}

fn zremrangebyscore(call: &mut Call<'_>) -> Outcome {
    remove(call, By::Score, "zremrangebyscore")
}

fn zremrangebylex(call: &mut Call<'_>) -> Outcome {
    remove(call, By::Lex, "zremrangebylex")
}
