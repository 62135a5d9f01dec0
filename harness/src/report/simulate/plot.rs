//! Draws the studies as one SVG file. Each figure gets its cumulative distribution, and each experiment
//! the traffic and the elections of its first run.

use slotproof_model::check::simulate::{Figure, Second};

use super::{Report, Simulated, number, title};
use crate::report::picture::escaped;

const COLUMNS: usize = 3;
/// The size of a plot with its labels, and the place and size of its frame.
const CELL: (usize, usize) = (320, 190);
const CORNER: (f64, f64) = (56.0, 26.0);
const FRAME: (f64, f64) = (240.0, 124.0);
/// Blue and orange, which people with colour blindness can tell apart too.
const COLOURS: [&str; 2] = ["#4477aa", "#ee7733"];

struct Plot {
    title: String,
    /// The label of the horizontal axis.
    across: String,
    curves: Vec<Vec<(f64, f64)>>,
}

pub(super) fn plots(report: &Report) -> String {
    let heading = format!("{}: {} nodes, rules {}", report.subject, report.nodes, report.rules);
    let (mut body, mut top) = (text((12.0, 22.0), "font-size=\"15\"", &heading), 34);
    for simulated in &report.studies {
        let colours = if simulated.real.is_empty() { "" } else { " (blue: simulated, orange: real)" };
        let heading = format!("{}, {} runs{colours}", simulated.study.experiment, simulated.study.runs);
        body += &text((12.0, top as f64 + 18.0), "font-size=\"13\" font-weight=\"bold\"", &heading);
        let all = of_study(simulated, report.nodes);
        for (at, plot) in all.iter().enumerate() {
            let (x, y) = (at % COLUMNS * CELL.0, top + 24 + at / COLUMNS * CELL.1);
            body += &format!("<g transform=\"translate({x} {y})\">\n{}</g>\n", draw(plot));
        }
        top += 24 + all.len().div_ceil(COLUMNS) * CELL.1;
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{}\" height=\"{top}\" font-family=\"sans-serif\" \
         font-size=\"11\">\n<rect width=\"100%\" height=\"100%\" fill=\"white\"/>\n{body}</svg>\n",
        COLUMNS * CELL.0
    )
}

fn of_study(simulated: &Simulated, nodes: usize) -> Vec<Plot> {
    let study = &simulated.study;
    let distribution = |figure: &Figure| {
        let real = simulated.real.iter().filter(|real| real.name == figure.name);
        let curves = [figure].into_iter().chain(real).map(cumulative).collect();
        Plot { title: title(figure), across: "% of the runs up to this value".into(), curves }
    };
    let timeline = |title: &str, of: &dyn Fn(&Second) -> f64| {
        let seconds = study.timeline.iter().enumerate();
        let curve = seconds.flat_map(|(at, second)| [at, at + 1].map(|at| (at as f64, of(second)))).collect();
        Plot { title: title.into(), across: "seconds of the first run".into(), curves: vec![curve] }
    };
    let mut all: Vec<Plot> =
        study.figures.iter().filter(|it| !it.samples.is_empty()).map(distribution).collect();
    all.push(timeline("bus traffic of a node (kB/s)", &|second| second.bytes as f64 / 1e3 / nodes as f64));
    if study.timeline.iter().any(|second| second.elections > 0) {
        all.push(timeline("elections begun in each second", &|second| second.elections as f64));
    }
    all
}

/// Returns the steps of a cumulative distribution. It stays below 100 if some runs have no value.
fn cumulative(figure: &Figure) -> Vec<(f64, f64)> {
    let mut sorted = figure.samples.clone();
    sorted.sort_by(f64::total_cmp);
    let share = |count: usize| 100.0 * count as f64 / (sorted.len() as f64 + figure.missing as f64);
    sorted.iter().enumerate().flat_map(|(at, value)| [(*value, share(at)), (*value, share(at + 1))]).collect()
}

fn draw(plot: &Plot) -> String {
    let points = || plot.curves.iter().flatten();
    let least = points().map(|it| it.0).reduce(f64::min).unwrap_or(0.0);
    let most = points().map(|it| it.0).fold(least, f64::max);
    let (least, most) = if most > least { (least, most) } else { ((least - 1.0).max(0.0), most + 1.0) };
    let highest = points().map(|it| it.1).fold(1.0, f64::max);
    let place = |x: f64, y: f64| {
        (CORNER.0 + (x - least) / (most - least) * FRAME.0, CORNER.1 + (1.0 - y / highest) * FRAME.1)
    };
    let mut svg = text((CORNER.0, CORNER.1 - 8.0), "", &plot.title);
    svg += &format!(
        "<rect x=\"{}\" y=\"{}\" width=\"{}\" height=\"{}\" fill=\"none\" stroke=\"#ccc\"/>\n",
        CORNER.0, CORNER.1, FRAME.0, FRAME.1
    );
    for part in [0.0, 0.5, 1.0] {
        let (x, y) = (least + part * (most - least), part * highest);
        let (left, level) = place(x, y);
        svg += &text((left, CORNER.1 + FRAME.1 + 13.0), "text-anchor=\"middle\" fill=\"#555\"", &number(x));
        svg += &text((CORNER.0 - 5.0, level + 4.0), "text-anchor=\"end\" fill=\"#555\"", &number(y));
    }
    let below = (CORNER.0 + FRAME.0 / 2.0, CORNER.1 + FRAME.1 + 27.0);
    svg += &text(below, "text-anchor=\"middle\" fill=\"#777\"", &plot.across);
    for (curve, colour) in plot.curves.iter().zip(COLOURS) {
        let placed = curve.iter().map(|(x, y)| place(*x, *y));
        let mut points: Vec<String> = placed.map(|(x, y)| format!("{x:.1},{y:.1}")).collect();
        points.dedup();
        let points = points.join(" ");
        svg += &format!(
            "<polyline points=\"{points}\" fill=\"none\" stroke=\"{colour}\" stroke-width=\"2\"/>\n"
        );
    }
    svg
}

fn text((x, y): (f64, f64), attributes: &str, text: &str) -> String {
    format!("<text x=\"{x:.1}\" y=\"{y:.1}\" {attributes}>{}</text>\n", escaped(text))
}
