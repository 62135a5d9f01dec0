//! Parses and writes numbers as strictly as Redis does (util.c `string2ll`, `getDoubleFromObject`).

/// Parses a decimal 64-bit integer. A plus sign, leading zeros, blanks and numbers out of range are
/// errors.
pub(crate) fn parse_i64(text: &[u8]) -> Option<i64> {
    let (negative, digits) = match text {
        [b'-', rest @ ..] => (true, rest),
        _ => (false, text),
    };
    match digits {
        [b'0'] if !negative => return Some(0),
        [b'1'..=b'9', ..] if digits.len() <= 19 => {}
        _ => return None,
    }
    let mut value = 0u64;
    for &b in digits {
        let digit = b.wrapping_sub(b'0');
        if digit > 9 {
            return None;
        }
        // 19 digits stay below 10^19, which a u64 holds.
        value = value * 10 + u64::from(digit);
    }
    if negative { 0i64.checked_sub_unsigned(value) } else { i64::try_from(value).ok() }
}

/// Parses a floating point number, or `inf` with or without a sign. NaN, blanks and numbers that
/// are too large or too small are errors.
pub(crate) fn parse_f64(text: &[u8]) -> Option<f64> {
    let text = std::str::from_utf8(text).ok()?;
    let Ok(value) = text.parse::<f64>() else {
        let exact = Hexadecimal::parse(text.as_bytes())?;
        return Some(exact.to_f64()).filter(|v| v.is_finite() && (*v != 0.0 || exact.mantissa == 0));
    };
    let infinite = || text.trim_start_matches(['+', '-']).starts_with(['i', 'I']);
    let zero = || !text.split(['e', 'E']).next().unwrap_or("").contains(|c: char| matches!(c, '1'..='9'));
    match value {
        v if v.is_nan() => None,
        v if v.is_infinite() => infinite().then_some(v),
        v if v == 0.0 => zero().then_some(v),
        v => Some(v),
    }
}

/// Parses a floating point number as `strtod` does: an empty text is zero, blanks may stand before the
/// number, and a number that is too large is infinite. NaN is an error.
pub(crate) fn parse_c_double(text: &[u8]) -> Option<f64> {
    if matches!(text, [] | [0, ..]) {
        return Some(0.0);
    }
    let text = c_number(text);
    let decimal = std::str::from_utf8(text).ok()?.parse::<f64>().ok();
    decimal.or_else(|| Some(Hexadecimal::parse(text)?.to_f64())).filter(|value| !value.is_nan())
}

/// Returns the part of a text in which C looks for a number: after any blanks, and before a zero byte.
pub(crate) fn c_number(text: &[u8]) -> &[u8] {
    let blanks = text.iter().take_while(|byte| matches!(byte, b' ' | b'\t'..=b'\r')).count();
    text[blanks..].split(|&byte| byte == 0).next().unwrap_or_default()
}

/// A number such as `-0x1.8p3`. Its value is `mantissa` times two to the power of `exponent`.
#[derive(Clone, Copy)]
pub(super) struct Hexadecimal {
    pub(super) negative: bool,
    /// It is below 2^100. Its last bit is set if further digits were not zero, so it rounds correctly.
    pub(super) mantissa: u128,
    pub(super) exponent: i32,
}

impl Hexadecimal {
    pub(super) fn parse(text: &[u8]) -> Option<Self> {
        let (negative, [b'0', b'x' | b'X', text @ ..]) = split_sign(text) else { return None };
        let mut parts = text.splitn(2, |byte| matches!(byte, b'p' | b'P'));
        let (digits, (is_small, power)) = (parts.next()?, split_sign(parts.next().unwrap_or(b"0")));
        if matches!(digits, b"" | b".") || power.is_empty() || !power.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let power = power.iter().fold(0, |sum, digit| (sum * 10 + i64::from(digit - b'0')).min(1_i64 << 48));
        let (mut mantissa, mut exponent, mut has_point) =
            (0_u128, if is_small { -power } else { power }, false);
        for &byte in digits {
            if byte == b'.' && !std::mem::replace(&mut has_point, true) {
                continue;
            }
            let (digit, is_full) = (u128::from(char::from(byte).to_digit(16)?), mantissa >> 96 != 0);
            mantissa = if is_full { mantissa | digit.min(1) } else { mantissa * 16 + digit };
            exponent += 4 * (i64::from(is_full) - i64::from(has_point));
        }
        let exponent = if mantissa == 0 { 0 } else { exponent.clamp(-99_999, 99_999) as i32 };
        Some(Self { negative, mantissa, exponent })
    }

    fn to_f64(self) -> f64 {
        // A double has 53 bits, and none below 2^-1074.
        let surplus =
            (128 - 53 - self.mantissa.leading_zeros() as i32).max(-1074 - self.exponent).clamp(0, 120);
        let rounded = match surplus {
            0 => self.mantissa,
            _ => super::long_double::round_shift(self.mantissa, surplus as u32, false),
        };
        // One power alone can be too small although the result is not.
        let exponent = self.exponent + surplus;
        let value = rounded as f64 * 2f64.powi(exponent / 2) * 2f64.powi(exponent - exponent / 2);
        if self.negative { -value } else { value }
    }
}

/// Returns whether a text begins with a minus, and the text without its sign.
pub(super) fn split_sign(text: &[u8]) -> (bool, &[u8]) {
    match text {
        [b'-', rest @ ..] => (true, rest),
        [b'+', rest @ ..] => (false, rest),
        _ => (false, text),
    }
}

/// Returns a floating point number as text with up to 17 significant digits, like `%.17g`. Parsing
/// the text returns the same number.
pub fn double_text(value: f64) -> String {
    if value == value.trunc() || !(0.001..1e16).contains(&value.abs()) {
        return rounded_text(value, 17);
    }
    // A usual score is `mantissa / 2^shift`. Integers give its exact digits far faster than `format!`.
    let bits = value.abs().to_bits();
    let (mantissa, shift) = (u128::from(bits & ((1 << 52) - 1) | 1 << 52), 1075 - (bits >> 52));
    let decimals = 19 - (((mantissa * 1000) >> shift) as u64).ilog10();
    let one = 10u64.pow(decimals);
    let scaled = mantissa * u128::from(one);
    // A tie goes to the even digit.
    let digits = ((scaled + (1 << (shift - 1)) - 1 + (scaled >> shift & 1)) >> shift) as u64;
    let (mut whole, mut fraction) = (itoa::Buffer::new(), itoa::Buffer::new());
    let fraction = fraction.format(one + digits % one)[1..].trim_end_matches('0');
    [if value < 0.0 { "-" } else { "" }, whole.format(digits / one), ".", fraction].concat()
}

/// Returns a floating point number as text with at most this number of significant digits, which
/// are 17 at most (`%.*g`).
pub(crate) fn rounded_text(value: f64, digits: usize) -> String {
    if value.is_nan() {
        return "nan".into();
    }
    if value.is_infinite() {
        return if value > 0.0 { "inf".into() } else { "-inf".into() };
    }
    if value == value.trunc() && value.abs() < 10f64.powi(digits as i32) {
        let whole = itoa::Buffer::new().format(value as i64).to_owned();
        return if value == 0.0 && value.is_sign_negative() { "-0".into() } else { whole };
    }
    let last = digits as i32 - 1;
    let scientific = format!("{value:.*e}", last as usize);
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: i32 = exponent.parse().unwrap_or(0);
    let trim = |s: &str| match s.contains('.') {
        true => s.trim_end_matches('0').trim_end_matches('.').to_owned(),
        false => s.to_owned(),
    };
    if (-4..=last).contains(&exponent) {
        return trim(&format!("{value:.*}", (last - exponent) as usize));
    }
    let sign = if exponent < 0 { '-' } else { '+' };
    format!("{}e{sign}{:02}", trim(mantissa), exponent.abs())
}

/// Like [`double_text`], but writes whole numbers of up to 62 bits as integers (util.c
/// `double2ll`).
pub fn score_text(value: f64) -> String {
    whole(value).map_or_else(|| double_text(value), |whole| whole.to_string())
}

fn whole(value: f64) -> Option<i64> {
    const LARGEST: f64 = (1u64 << 62) as f64;
    (value == value.trunc() && value.abs() <= LARGEST).then_some(value as i64)
}

/// Returns the fewest digits that are read as this number. Whole numbers of up to 62 bits are exact.
/// The text has an exponent where that of Redis 7.2 and later has one (util.c `d2string`).
pub(crate) fn shortest_text(value: f64) -> String {
    if value == 0.0 || !value.is_finite() {
        return double_text(value);
    }
    if let Some(whole) = whole(value) {
        return itoa::Buffer::new().format(whole).to_owned();
    }
    let mut buffer = zmij::Buffer::new();
    let text = buffer.format_finite(value);
    let (mantissa, power) = text.split_once('e').unwrap_or((text, "0"));
    let (before, after) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let decimals = after.len() as i32 - power.parse().unwrap_or(0);
    let is_plain = (-7..=6).contains(&decimals) || (0.001..10_000.0).contains(&value.abs());
    match is_plain {
        true if mantissa.len() == text.len() => text.to_owned(),
        true => value.to_string(),
        false => {
            let digits = [before, after].concat();
            let (first, rest) = digits.trim_start_matches(['-', '0']).split_at(1);
            let (sign, point) = (if value < 0.0 { "-" } else { "" }, if rest.is_empty() { "" } else { "." });
            format!("{sign}{first}{point}{rest}e{:+}", rest.len() as i32 - decimals)
        }
    }
}

/// Returns a floating point number as text without an exponent, with at most 17 digits after the
/// point and no zeros at the end (util.c `ld2string`).
pub(crate) fn plain_text(value: f64) -> String {
    let text = format!("{value:.17}");
    let text = text.trim_end_matches('0').trim_end_matches('.');
    if text == "-0" { "0".into() } else { text.into() }
}

/// Converts a floating point number to an integer and drops its fraction. A number that is out of
/// range becomes the smallest integer, as on x86.
pub(crate) fn to_i64(value: f64) -> i64 {
    const END: f64 = (1u64 << 63) as f64;
    if (-END..END).contains(&value) { value as i64 } else { i64::MIN }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_scores_have_the_digits_of_the_general_method() {
        let state = std::cell::Cell::new(1);
        let drawn = (0..20_000).map(|n| {
            let mantissa = crate::data::next_random(&state) >> 12 & u64::MAX << (n % 53);
            f64::from_bits((1010 + n % 70) << 52 | mantissa)
        });
        for value in drawn.chain((-4..17).map(|n| 10f64.powi(n))) {
            for value in [value, -value.next_up(), value.next_down()] {
                assert_eq!(double_text(value), rounded_text(value, 17));
            }
        }
    }

    #[test]
    fn only_the_canonical_spelling_is_a_number() {
        for (text, value) in [
            ("0", Some(0)),
            ("-1", Some(-1)),
            ("9223372036854775807", Some(i64::MAX)),
            ("-9223372036854775808", Some(i64::MIN)),
            ("9223372036854775808", None),
            ("-9223372036854775809", None),
            ("99999999999999999999", None),
            ("-0", None),
            ("01", None),
            ("+1", None),
            (" 1", None),
            ("1 ", None),
            ("", None),
            ("-", None),
            ("1a", None),
        ] {
            assert_eq!(parse_i64(text.as_bytes()), value, "{text}");
        }
    }

    #[test]
    fn numbers_are_written_as_in_c() {
        for (value, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (3.1, "3.1000000000000001"),
            (0.5, "0.5"),
            (1e17, "1e+17"),
            (99999999999999984.0, "99999999999999984"),
            (1.5e300, "1.5000000000000001e+300"),
            (1e-5, "1.0000000000000001e-05"),
            (0.0001, "0.0001"),
            (123456.789, "123456.789"),
            (f64::INFINITY, "inf"),
            (-17.25, "-17.25"),
        ] {
            assert_eq!(double_text(value), text);
        }
    }

    #[test]
    fn numbers_can_be_rounded() {
        for (value, digits, text) in [
            (0.1, 14, "0.1"),
            (1.0 / 3.0, 14, "0.33333333333333"),
            (123456789012345.0, 14, "1.2345678901234e+14"),
            (12345678901230.5, 14, "12345678901230"),
            (99999999999999.96, 14, "1e+14"),
            (2.5, 1, "2"),
            (1e100, 14, "1e+100"),
        ] {
            assert_eq!(rounded_text(value, digits), text);
        }
    }

    #[test]
    fn plain_numbers_have_no_exponent() {
        for (value, text) in [
            (0.0, "0"),
            (-0.0, "0"),
            (-1e-20, "0"),
            (120.0, "120"),
            (-122.5, "-122.5"),
            (13.361389338970184, "13.36138933897018433"),
            // Halves are rounded to the even digit.
            (45.0 / 262144.0, "0.00017166137695312"),
            (135.0 / 262144.0, "0.00051498413085938"),
        ] {
            assert_eq!(plain_text(value), text);
        }
    }

    #[test]
    fn integers_out_of_range_become_the_smallest() {
        for (value, integer) in [
            (-2.9, -2),
            (1e18, 1_000_000_000_000_000_000),
            (9.3e18, i64::MIN),
            (-9223372036854775808.0, i64::MIN),
            (f64::INFINITY, i64::MIN),
            (f64::NAN, i64::MIN),
        ] {
            assert_eq!(to_i64(value), integer, "{value}");
        }
    }

    #[test]
    fn scores_are_written_in_their_compact_form() {
        assert_eq!(score_text(4611686018427387904.0), "4611686018427387904");
        assert_eq!(score_text(-0.0), "0");
        assert_eq!(score_text(9.3e18), "9.3e+18");
    }

    #[test]
    fn texts_that_are_not_floats_are_refused() {
        for text in ["nan", "-nan", "1e400", "1e-400", "", " 1", "1 ", "1x", "infx"] {
            assert_eq!(parse_f64(text.as_bytes()), None, "{text}");
        }
        assert_eq!(parse_f64(b"-inf"), Some(f64::NEG_INFINITY));
        assert_eq!(parse_f64(b"0e5"), Some(0.0));
    }

    crate::seeded::quickcheck! {
        fn a_double_is_read_as_it_was(value: f64) -> bool {
            value.is_nan() || [double_text, shortest_text].iter().all(|text| parse_f64(text(value).as_bytes()) == Some(value))
        }

        fn an_integer_is_read_as_it_was(n: i64) -> bool {
            parse_i64(n.to_string().as_bytes()) == Some(n)
        }
    }
}
