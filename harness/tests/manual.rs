//! Tests that the tutorial, the demo and the pictures of the manual show what the tool does.

mod names;

use std::path::{Path, PathBuf};
use std::{fs, io};

use slotproof::lab::bench::{Contestant, Report, Row, Unit, chart};
use slotproof::lab::cluster::Program;
use slotproof::lab::tools::run;

use crate::support::{LIMIT, redis_8, tool};

pub(crate) fn docs() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs")
}

/// Returns the blocks of code in one language.
pub(crate) fn blocks<'a>(page: &'a str, language: &'a str) -> impl Iterator<Item = &'a str> {
    page.split("```").skip(1).step_by(2).filter_map(move |block| block.strip_prefix(language))
}

/// Returns a new directory with a link to the tool.
pub(crate) fn workplace() -> io::Result<tempfile::TempDir> {
    let dir = tempfile::tempdir()?;
    std::os::unix::fs::symlink(tool(), dir.path().join("slotproof"))?;
    Ok(dir)
}

/// Runs a line of the shell in a directory, whose programs come first. The line must succeed.
fn shell(dir: &Path, line: &str) -> io::Result<String> {
    let script = format!("cd \"$0\" || exit; PATH=\"$0:$PATH\"; {line}");
    Ok(run("sh", &["-c", &script, &dir.to_string_lossy()], "", LIMIT)?.success()?.stdout)
}

/// Asserts that the output has the texts between the `...` of `shown`, in their order.
pub(crate) fn assert_shows(output: &str, shown: &str) {
    let mut rest = output;
    for part in shown.split("...").map(str::trim) {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part:?} in:\n{output}")).1;
    }
}

fn compare_picture(name: &str, drawn: &str) -> io::Result<()> {
    let path = docs().join("pictures").join(name);
    if std::env::var_os("SLOTPROOF_WRITE_TABLES").is_some() {
        fs::write(&path, drawn)?;
    }
    assert!(
        fs::read_to_string(path)? == drawn,
        "{name} is out of date: repeat this test with SLOTPROOF_WRITE_TABLES=1"
    );
    Ok(())
}

#[test]
#[ignore = "needs Redis 8.8"]
fn the_commands_of_the_tutorial_print_what_it_shows() -> io::Result<()> {
    let (page, dir) = (fs::read_to_string(docs().join("start/tutorial.md"))?, workplace()?);
    let Program::Compatible(server) = redis_8() else { unreachable!("Redis is another server") };
    std::os::unix::fs::symlink(server.canonicalize()?, dir.path().join("redis-server"))?;
    fs::write(dir.path().join("stall.toml"), blocks(&page, "toml").next().expect("a world"))?;
    let steps = Vec::from_iter(blocks(&page, "console").flat_map(|block| block.split("\n$ ").skip(1)));
    assert_eq!(steps.len(), page.matches("\n$ ").count(), "each command is in a block `console`");
    for step in steps {
        let (line, shown) = step.split_once('\n').unwrap_or((step, ""));
        assert_shows(&shell(dir.path(), line)?, shown);
    }
    compare_picture("stall.svg", &fs::read_to_string(dir.path().join("stall.svg"))?)
}

#[test]
#[ignore = "slow"]
fn the_picture_of_a_hand_over_is_current() -> io::Result<()> {
    let dir = workplace()?;
    fs::copy(docs().join("pictures/one-hand-over.toml"), dir.path().join("world.toml"))?;
    let steps = shell(dir.path(), "slotproof check world.toml --svg run.svg")?;
    // docs/design/handover.md names these two steps.
    assert_shows(&steps, "10  A reads REQUEST-PAUSE ... 15  B hears ACCEPTED");
    compare_picture("one-hand-over.svg", &fs::read_to_string(dir.path().join("run.svg"))?)
}

#[test]
#[ignore = "slow"]
fn the_chart_has_the_figures_of_the_table_of_requests() -> io::Result<()> {
    let page = fs::read_to_string(docs().join("server/performance.md"))?;
    let section = page.split("\n## ").find(|it| it.starts_with("Requests\n")).expect("the section");
    let lines = section.lines().filter_map(|line| line.strip_prefix('|'));
    let table: Vec<Vec<&str>> = lines.map(|line| line.split('|').map(str::trim).collect()).collect();
    let (mut contestants, mut columns) = (Vec::new(), Vec::new());
    for (heading, name, version) in [
        ("Slotproof", "Slotproof", "with io_uring"),
        ("Slotproof, `io-uring no`", "Slotproof", "without io_uring"),
        ("Redis 8.8.0", "Redis", "8.8.0"),
        ("Valkey 9.1.0", "Valkey", "9.1.0"),
    ] {
        let mut server = Contestant::slotproof(tool())?;
        (server.name, server.version) = (name.into(), version.into());
        contestants.push(server);
        columns.push(table[0].iter().position(|cell| *cell == heading).expect(heading));
    }
    let rows = table.iter().filter(|cells| cells[0].contains("pipeline")).map(|cells| Row {
        name: cells[0].replace(", µs", ": processor time for a request"),
        unit: Unit::Micros,
        of_client: false,
        medians: columns.iter().map(|&at| cells[at].parse().expect("a number")).collect(),
        rounds: Vec::new(),
    });
    compare_picture("requests.svg", &chart(&Report { contestants, rows: rows.collect() }))
}

#[test]
#[ignore = "long: 30 s"]
fn the_demo_fits_fifty_lines_and_prints_those_of_the_readme() -> io::Result<()> {
    let output = shell(workplace()?.path(), "slotproof demo --keys 5000 --slots 60")?;
    let readme = fs::read_to_string(docs().join("../README.md"))?;
    assert_shows(&output, &blocks(&readme, "text").next().expect("the demo's lines").replace('\n', " ..."));
    assert!(output.lines().count() <= 50 && !output.contains("NOT AS EXPECTED"), "{output}");
    Ok(())
}
