//! Draws the report as an SVG chart. Each measurement is a group of bars, scaled to the greatest
//! value of the group.

use std::fmt::Write;

use super::Report;
use crate::report::picture::escaped;

/// Blue, orange, green, red and violet. People with colour blindness can tell these shades apart
/// too.
const COLOURS: [&str; 5] = ["#4477aa", "#ee7733", "#228833", "#cc3311", "#aa3377"];
const BAR: usize = 14;
const GAP: usize = 12;
const LABELS: usize = 330;
const LONGEST: f64 = 420.0;
const WIDTH: usize = 880;

/// Returns the chart as the text of an SVG file.
pub fn chart(report: &Report) -> String {
    let group = report.contestants.len() * BAR + GAP;
    let top = 24 + report.contestants.len() * 18;
    let rows: Vec<_> = report.rows.iter().filter(|row| !row.of_client).collect();
    let height = top + rows.len() * group + GAP;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"{height}\" \
         font-family=\"sans-serif\" font-size=\"12\">\n<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n"
    );
    let mut add = |line: std::fmt::Arguments<'_>| svg.write_fmt(line).expect("a string takes every write");
    for (i, contestant) in report.contestants.iter().enumerate() {
        let (y, colour) = (12 + i * 18, COLOURS[i % COLOURS.len()]);
        let (name, version) = (escaped(&contestant.name), escaped(&contestant.version));
        add(format_args!("<rect x=\"12\" y=\"{y}\" width=\"12\" height=\"12\" fill=\"{colour}\"/>\n"));
        add(format_args!("<text x=\"30\" y=\"{}\">{name} ({version})</text>\n", y + 10));
    }
    for (at, row) in rows.into_iter().enumerate() {
        let y = top + at * group;
        let longest = row.medians.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        let hint = if row.unit.more_is_better() { "more is better" } else { "less is better" };
        add(format_args!("<text x=\"12\" y=\"{}\">{}</text>\n", y + 11, escaped(&row.name)));
        if report.contestants.len() > 1 {
            add(format_args!(
                "<text x=\"12\" y=\"{}\" fill=\"#777\" font-size=\"10\">{hint}</text>\n",
                y + 24
            ));
        }
        for (i, value) in row.medians.iter().enumerate() {
            let (y, colour) = (y + i * BAR, COLOURS[i % COLOURS.len()]);
            let length = (value / longest * LONGEST).max(1.0);
            let (thick, behind) = (BAR - 2, LABELS as f64 + length + 6.0);
            add(format_args!(
                "<rect x=\"{LABELS}\" y=\"{y}\" width=\"{length:.1}\" height=\"{thick}\" fill=\"{colour}\"/>\n"
            ));
            let (number, unit) = (number(*value), row.unit.name());
            add(format_args!("<text x=\"{behind:.1}\" y=\"{}\">{number} {unit}</text>\n", y + 10));
        }
    }
    svg.push_str("</svg>\n");
    svg
}

/// Formats a value with about three significant digits.
pub fn number(value: f64) -> String {
    let decimals = if value >= 100.0 {
        0
    } else if value >= 10.0 {
        1
    } else {
        2
    };
    format!("{value:.decimals$}")
}
