//! Tests of the pages of `slotproof explore` and `slotproof check --html` in a real browser. Texts
//! must not overlap, keys must work, and the colours must follow the system.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use slotproof::lab::tools::run;
use slotproof::report::browse::Browser;
use slotproof_model::check::scenario::Scenario;

use crate::support::tool;

/// Five nodes and a client that never stops, so that a walk can have any length.
const WORLD: &str = r#"
name = "walk"
family = "gossip"
about = "Five masters with a slot each. One of them raises its epoch, and a client writes and deletes a key."
slots = 5
stale_headers = 0
clients = 1
node = [
    { name = "A", epoch = 1, slots = [0] }, { name = "B", epoch = 2, slots = [1] }, { name = "C", epoch = 3, slots = [2] },
    { name = "D", epoch = 4, slots = [3] }, { name = "E", epoch = 5, slots = [4] },
]
key = [{ name = "k", slot = 0, at = "A" }]
operator = [{ script = ["A: BUMPEPOCH"] }]
expect = { L1 = "holds" }
"#;

/// A script that writes four facts into the title: the number of texts, the number of texts that
/// cover another one, the colour of the background, and the first step that the arrow keys select.
const LOOK: &str = "<script>
const texts = [...document.querySelectorAll('svg text')].map(text => text.getBoundingClientRect());
const over = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > 2 && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > 4;
const covered = texts.filter((a, i) => texts.slice(i + 1).some(b => over(a, b))).length;
dispatchEvent(new KeyboardEvent('keydown', {key: 'ArrowDown'}));
const ground = document.querySelector('svg .ground');
const step = document.activeElement.getAttribute('href');
document.title = [texts.length, covered, ground && getComputedStyle(ground).fill, step].join('; ');
</script>";

/// A script that presses the key V, and writes the address of the page that it leads to into the
/// title.
const NEXT_VIOLATION: &str = "<script>
HTMLAnchorElement.prototype.click = function () { document.title = this.getAttribute('href'); };
dispatchEvent(new KeyboardEvent('keydown', {key: 'v'}));
</script>";

/// Returns the name of the Chromium program, which differs between systems.
fn chromium() -> io::Result<&'static str> {
    let names = ["chromium", "chromium-browser", "google-chrome"];
    let is_there =
        |name: &&str| Command::new(name).arg("--version").output().is_ok_and(|out| out.status.success());
    names.into_iter().find(is_there).ok_or_else(|| io::Error::other(format!("none of {names:?} is there")))
}

/// Opens a page with this script in Chromium, and returns what the script writes into the title.
fn looked_at(page: &str, script: &str, dark: bool) -> io::Result<Vec<String>> {
    let dir = tempfile::tempdir()?;
    let file = dir.path().join("page.html");
    std::fs::write(&file, format!("{page}{script}"))?;
    let (profile, address) = (
        format!("--user-data-dir={}", dir.path().join("profile").display()),
        format!("file://{}", file.display()),
    );
    let mut words = vec![
        "--headless",
        "--disable-gpu",
        "--disable-quic",
        "--no-first-run",
        "--disable-background-networking",
        "--disable-component-update",
        "--disable-sync",
        &profile,
        "--dump-dom",
        &address,
    ];
    // The user root can start Chromium only without its sandbox.
    if rustix::process::geteuid().is_root() {
        words.insert(0, "--no-sandbox");
    }
    if dark {
        words.insert(0, "--force-dark-mode");
    }
    let shown = run(chromium()?, &words, "", Duration::from_secs(120))?.success()?.stdout;
    let title = shown.split_once("<title>").and_then(|(_, rest)| rest.split_once("</title>"));
    let title = title.ok_or_else(|| io::Error::other(format!("no title: {shown}")))?.0;
    Ok(title.split("; ").map(str::to_string).collect())
}

#[test]
#[ignore = "needs chromium"]
fn a_walk_of_forty_steps_is_shown_without_overlaps() -> io::Result<()> {
    let scenario = Scenario::parse(WORLD).map_err(|e| io::Error::other(e.to_string()))?;
    let browser = Browser::new(scenario).map_err(|e| io::Error::other(e.to_string()))?;
    let mut address = "/0".to_string();
    let page =
        |address: &str| browser.page(address).ok_or_else(|| io::Error::other(format!("no page {address}")));
    for step in 0..40 {
        let choices = page(&address)?.matches("<li>").count();
        assert!(choices > 0, "the client goes on");
        address.push_str(&format!(".{}", step * 5 % choices));
    }
    let page = page(&address)?;
    for (dark, ground) in [(false, "rgb(255, 255, 255)"), (true, "rgb(20, 24, 31)")] {
        let found = looked_at(&page, LOOK, dark)?;
        assert!(found[0].parse::<usize>().is_ok_and(|texts| texts > 100), "{found:?}");
        assert_eq!(found[1..], ["0", ground, &format!("{address}.0")], "covered texts, ground, first step");
    }
    Ok(())
}

#[test]
#[ignore = "needs chromium"]
fn a_key_leads_to_the_next_violation() -> io::Result<()> {
    let scenario = Scenario::built_in("abort-during-ask").map_err(|e| io::Error::other(e.to_string()))?;
    let browser = Browser::new(scenario).map_err(|e| io::Error::other(e.to_string()))?;
    let start = browser.page("/").ok_or_else(|| io::Error::other("no start"))?;
    let found = looked_at(&start, NEXT_VIOLATION, false)?;
    let page = browser.page(&found[0]).ok_or_else(|| io::Error::other(format!("no page {found:?}")))?;
    assert!(page.contains(" (S6)</b>: k was written"), "{page}");
    Ok(())
}

#[test]
#[ignore = "needs chromium"]
fn pictures_of_the_report_have_no_overlaps() -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let out = dir.path().join("report");
    let words = [
        "check",
        "migration-to-and-fro",
        "failover-source-open",
        "--quiet",
        "--html",
        &out.to_string_lossy(),
    ];
    run(&tool().to_string_lossy(), &words, "", Duration::from_secs(300))?.success()?;
    for world in ["migration-to-and-fro", "failover-source-open"] {
        let page = std::fs::read_to_string(out.join(format!("world-{world}.html")))?;
        let found = looked_at(&page, LOOK, false)?;
        assert_eq!(found[1], "0", "{world}: texts that cover others, of {}", found[0]);
    }
    Ok(())
}

/// Returns the headings of the table of worlds, and its first world after one and two clicks on the
/// heading `states`.
const SORTS: &str = "<script>
const heads = [...document.querySelectorAll('th button')];
const first = () => {
  heads.find(head => head.textContent === 'states').click();
  return document.querySelector('tbody td').textContent;
};
document.title = [heads.slice(1, 4).map(head => head.textContent).join(), first(), first()].join('; ');
</script>";

#[test]
#[ignore = "needs chromium"]
fn the_report_of_all_has_four_sets_of_rules_and_can_be_sorted() -> io::Result<()> {
    let dir = tempfile::tempdir()?;
    let worlds = ["failover-late-votes", "liar-old-slots", "failover-chain-kept"];
    let out = dir.path().to_string_lossy();
    let words = [&["check", "--all", "--quiet", "--html", &out], &worlds[..]].concat();
    run(&tool().to_string_lossy(), &words, "", Duration::from_secs(300))?.success()?;
    let page = std::fs::read_to_string(dir.path().join("index.html"))?;
    assert!(page.contains("</td><td><a href=\"world-failover-late-votes-4.html\">nothing<"), "{page}");
    let violated = slotproof::report::check::violation_in_words("S3");
    assert!(
        page.contains(&format!("<td><a href=\"world-failover-late-votes.html\">{violated}</a></td>")),
        "{page}"
    );
    assert!(page.contains(" (L2)</a> (with demotion_unbinds_slots off"), "{page}");
    let found = looked_at(&page, SORTS, false)?;
    assert_eq!(found[0], "violated under redis_7_0,violated under redis_8,violated under valkey_9_1");
    assert_eq!(found[1..], ["liar-old-slots", "failover-late-votes"]);
    Ok(())
}

struct Served(Child);

impl Drop for Served {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn request(address: &str, method: &str, path: &str) -> io::Result<String> {
    let mut connection = TcpStream::connect(address)?;
    write!(connection, "{method} {path} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")?;
    let mut answer = String::new();
    connection.read_to_string(&mut answer)?;
    Ok(answer)
}

fn get(address: &str, path: &str) -> io::Result<String> {
    request(address, "GET", path)
}

/// Starts `slotproof explore`, and returns it with the address that it names.
fn explore(args: &[&str]) -> io::Result<(Served, String)> {
    let mut command = Command::new(tool());
    let child = command.arg("explore").args(args).stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
    let mut served = Served(child);
    let mut line = String::new();
    let out = served.0.stdout.take().ok_or_else(|| io::Error::other("no output"))?;
    BufReader::new(out).read_line(&mut line)?;
    let address = line.split(['/', ' ']).find(|word| word.starts_with("127.0.0.1:"));
    let address = address.ok_or_else(|| io::Error::other(format!("no address: {line}")))?;
    Ok((served, address.to_owned()))
}

/// Repeats a request until its answer contains a text.
fn get_until(address: &str, path: &str, text: &str) -> String {
    let mut last = String::new();
    for _ in 0..3_000 {
        last = get(address, path).unwrap_or_else(|e| e.to_string());
        if last.contains(text) {
            return last;
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    panic!("{path} never had {text:?}: {last}");
}

#[test]
fn the_explorer_of_stateright_shows_steps_states_and_violations() -> io::Result<()> {
    let (_served, address) = explore(&["gossip-same-slot-keys", "--stateright"])?;
    get_until(&address, "/", "Stateright");
    let start = get(&address, "/.states")?;
    assert!(start.contains("A: master, epoch ") && start.contains(r#"["Always","S10",null]"#), "{start}");
    let next = get(&address, "/.states/0")?;
    assert!(
        next.contains(r#""action":"operator 1 at A: CLUSTER ADDSLOTS 2"#) && next.contains("This step:"),
        "{next}"
    );
    assert!(get(&address, "/.states/0/999")?.starts_with("HTTP/1.1 404"));

    request(&address, "POST", "/.runtocompletion")?;
    get_until(&address, "/.status", r#"["Always","S10","0/"#);
    get_until(&address, "/.status", r#""unique_state_count":47,"#);

    let port = address.trim_start_matches("127.0.0.1:");
    let taken =
        Command::new(tool()).args(["explore", "gossip-2", "--stateright", "--port", port]).output()?;
    let said = String::from_utf8_lossy(&taken.stderr);
    assert!(
        taken.status.code() == Some(2) && said.contains(&format!("port {port} of this machine")),
        "{said}"
    );
    Ok(())
}

#[test]
fn a_world_is_served_to_a_browser() -> io::Result<()> {
    let (_served, address) = explore(&["abort-during-ask"])?;
    let address = address.as_str();
    let page = get(address, "/0.1")?;
    assert!(page.starts_with("HTTP/1.1 200") && page.contains("What can happen next"), "{page}");
    assert!(get(address, "/0.999")?.starts_with("HTTP/1.1 404"));
    Ok(())
}
