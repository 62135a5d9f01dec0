//! Parsers for times that once were bare numbers. Each takes a unit too, and a bare number keeps its
//! meaning.

use std::ops::RangeInclusive;
use std::time::Duration;

use clap::Arg;
use slotproof::report::check::limits;

/// Returns a parser of milliseconds: `1500`, `1500ms` or `90s`.
pub(super) fn millis(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, String> + Clone {
    move |text| count(text, (Duration::from_millis(1), "milliseconds"), &range)
}

/// Returns a parser of seconds: `120`, `120s` or `2m`.
pub(super) fn seconds(range: RangeInclusive<u64>) -> impl Fn(&str) -> Result<u64, String> + Clone {
    move |text| count(text, (Duration::from_secs(1), "seconds"), &range)
}

/// Lets `--node-timeout` take milliseconds in this range, or a time with a unit.
pub(super) fn node_timeout(option: Arg, range: RangeInclusive<u64>) -> Arg {
    let help = "The node timeout, for example 2s. A bare number is in milliseconds";
    option.value_parser(millis(range)).value_name("DURATION").help(help)
}

fn count(text: &str, (unit, name): (Duration, &str), range: &RangeInclusive<u64>) -> Result<u64, String> {
    let count = match (text.parse::<u64>(), limits::duration(text)) {
        (Ok(count), _) => count.into(),
        (_, Ok(time)) if time.as_millis() % unit.as_millis() == 0 => time.as_millis() / unit.as_millis(),
        _ => return Err(format!("use whole {name}, or a number with a unit, like 90s or 5m")),
    };
    let allowed = u64::try_from(count).ok().filter(|count| range.contains(count));
    allowed.ok_or_else(|| format!("{count} {name} is not in {range:?}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bare_number_keeps_its_unit_and_the_range_holds_for_all_units() {
        let (ms, s) = (millis(200..=60_000), seconds(1..=600));
        assert_eq!(["1500", "1500ms", "2s", "1m"].map(&ms), [1500, 1500, 2000, 60_000].map(Ok));
        assert_eq!(["120", "2m", "3000ms"].map(&s), [120, 120, 3].map(Ok));
        assert_eq!(ms("2m"), Err("120000 milliseconds is not in 200..=60000".into()));
        for wrong in ["", "0", "-1", "1500ms", "1.5s", "1d", "5124095576030431h"] {
            assert!(s(wrong).is_err(), "{wrong:?}");
        }
    }
}
