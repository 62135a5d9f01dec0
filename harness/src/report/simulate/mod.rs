//! Shows the studies of `slotproof simulate` as text, as JSON and as plots.

mod plot;

use std::fmt;

use serde::Serialize;
use slotproof_model::check::meanings::{meaning, property_in_words, violation_in_words};
use slotproof_model::check::simulate::{Figure, Parts, Settings, Setup, Study, Violated};

/// An experiment with its results.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Simulated {
    /// The results. Equal arguments always give equal ones.
    #[serde(flatten)]
    pub study: Study,
    /// The processor time of the runs and of the shrinking, if the system tells it.
    pub processor_seconds: Option<f64>,
    /// Figures of a real cluster of this size, under the names of the simulated ones.
    pub real: Vec<Figure>,
}

impl Simulated {
    /// Returns a study without real figures.
    pub fn new(study: Study, processor_seconds: Option<f64>) -> Self {
        Self { study, processor_seconds, real: Vec::new() }
    }
}

/// All that one `slotproof simulate` has found.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// What was simulated, in words.
    pub subject: String,
    /// The rules of the nodes, in words.
    pub rules: String,
    /// The number of nodes.
    pub nodes: usize,
    /// The number of running masters with slots.
    pub masters: usize,
    /// The number of zones.
    pub zones: usize,
    /// The number of slots.
    pub slots: u16,
    /// The network, the machines and the load.
    pub settings: Settings,
    /// The properties that were checked.
    pub properties: Vec<String>,
    /// The experiments that were done.
    pub studies: Vec<Simulated>,
    /// The experiments that are not possible with this cluster, each with the reason.
    pub skipped: Vec<String>,
    /// What the simulation leaves out.
    pub left_out: Vec<String>,
}

impl Report {
    /// Returns a report without studies.
    pub fn new(subject: String, rules: String, setup: &Setup, settings: &Settings) -> Self {
        Self {
            subject,
            rules,
            nodes: setup.nodes(),
            masters: setup.masters(),
            zones: setup.zones(),
            slots: setup.slots(),
            settings: settings.clone(),
            properties: setup.properties().into_iter().map(String::from).collect(),
            studies: Vec::new(),
            skipped: Vec::new(),
            left_out: setup.left_out(),
        }
    }

    /// Whether no property is violated, except those that a world expects to be.
    pub fn is_as_expected(&self) -> bool {
        self.studies.iter().flat_map(|it| &it.study.violations).all(|violated| violated.is_expected)
    }

    /// Returns the plots of all studies as the text of an SVG file.
    pub fn svg(&self) -> String {
        plot::plots(self)
    }
}

/// Formats a value with three significant digits, or more if it is large. A whole number stays whole.
fn number(value: f64) -> String {
    let decimals = if value >= 100.0 || value.fract() == 0.0 { 0 } else { 1 + usize::from(value < 10.0) };
    format!("{value:.decimals$}")
}

fn title(figure: &Figure) -> String {
    if figure.unit.is_empty() { figure.title.into() } else { format!("{} ({})", figure.title, figure.unit) }
}

fn counted(count: usize, thing: &str) -> String {
    format!("{count} {thing}{}", if count == 1 { "" } else { "s" })
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (it, millis) = (&self.settings, |micros: u64| micros as f64 / 1e3);
        let [nodes, masters, zones] = [(self.nodes, "node"), (self.masters, "master"), (self.zones, "zone")]
            .map(|(count, thing)| counted(count, thing));
        writeln!(f, "{}: {nodes}, {masters}, {zones}, rules {}", self.subject, self.rules)?;
        writeln!(
            f,
            "node timeout {} ms, delay {} ms, between zones {} ms, loss {}%, fsync {} ms, first seed {}",
            it.node_timeout_ms,
            millis(it.delay_us),
            millis(it.zone_delay_us),
            it.loss_ppm as f64 / 1e4,
            millis(it.fsync_us),
            it.seed
        )?;
        self.studies.iter().try_for_each(|study| write!(f, "\n{study}"))?;
        writeln!(f)?;
        self.skipped.iter().try_for_each(|why| writeln!(f, "SKIPPED {why}"))?;
        let is_clean = self.studies.iter().all(|it| it.study.violations.is_empty());
        let headings = match is_clean {
            true => ["No run has violated these properties", "No run has reached these forbidden states"],
            false => ["These properties were checked", "These forbidden states were looked for"],
        };
        let (properties, states): (Vec<_>, Vec<_>) =
            self.properties.iter().partition(|name| meaning(name).is_some());
        if properties.is_empty() {
            writeln!(f, "No property was checked.")?;
        }
        for (heading, names) in
            headings.iter().zip([properties, states]).filter(|(_, names)| !names.is_empty())
        {
            writeln!(f, "{heading}:")?;
            names.iter().try_for_each(|name| writeln!(f, "  - {}", property_in_words(name)))?;
        }
        write!(f, "The simulation leaves out:")?;
        self.left_out.iter().try_for_each(|what| write!(f, "\n  - {what}"))
    }
}

impl fmt::Display for Simulated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (study, simulated) = (&self.study, self.study.simulated_us as f64 / 1e6);
        write!(
            f,
            "{}: {}, {simulated:.0} s simulated",
            study.experiment,
            counted(study.runs as usize, "run")
        )?;
        match self.processor_seconds {
            Some(spent) => writeln!(f, " in {spent:.2} s of processor time")?,
            None => writeln!(f)?,
        }
        writeln!(f, "  {:<46}{:>9}{:>9}{:>9}{:>9}", "", "least", "median", "90%", "most")?;
        for figure in &study.figures {
            row(f, &title(figure), figure)?;
            for real in self.real.iter().filter(|real| real.name == figure.name) {
                row(f, &format!("  real cluster, {}", counted(real.samples.len(), "sample")), real)?;
            }
        }
        if let Some(seed) = study.restless_seeds.first() {
            let runs = counted(study.restless_seeds.len(), "run");
            writeln!(
                f,
                "  NOT AT REST in {runs}, first with --seed {seed}: the properties at rest were not judged"
            )?;
        }
        study.violations.iter().try_for_each(|violated| story(f, violated, study))
    }
}

fn row(f: &mut fmt::Formatter<'_>, name: &str, figure: &Figure) -> fmt::Result {
    write!(f, "  {name:<46}")?;
    for percent in [0, 50, 90, 100] {
        write!(f, "{:>9}", figure.percentile(percent).map_or("-".into(), number))?;
    }
    match figure.missing {
        0 => writeln!(f),
        missing => writeln!(f, "  never in {}", counted(missing as usize, "run")),
    }
}

fn story(f: &mut fmt::Formatter<'_>, violated: &Violated, study: &Study) -> fmt::Result {
    let parts = |it: Parts| {
        let all =
            [(it.nodes, "node"), (it.faults, "fault"), (it.clients, "client"), (it.operators, "operator")];
        all.map(|(count, thing)| counted(count, thing)).join(", ")
    };
    let Violated { property, runs, seed, story, .. } = violated;
    let remark = if violated.is_expected { ", as the world expects" } else { "" };
    let result = if meaning(property).is_some() { "VIOLATED" } else { "FORBIDDEN STATE" };
    let all = counted(study.runs as usize, "run");
    writeln!(f, "\n  {result} in {runs} of {all}{remark}: {}", violation_in_words(property))?;
    writeln!(f, "  --experiment {} --seed {seed} --runs 1 repeats the first", study.experiment)?;
    writeln!(f, "  shrunk from {} to {}:", parts(story.found_with), parts(story.shrunk_to))?;
    story
        .lines
        .iter()
        .try_for_each(|line| writeln!(f, "  {:>10.4} s  {}", line.at_us as f64 / 1e6, line.text))
}
