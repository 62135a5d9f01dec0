"""Makes a copy of the model with mechanical changes. The variable MUTANT chooses one when it runs."""

import re
import resource
import subprocess
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent.parent
SWITCH = """
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
static REACHED: [AtomicBool; 4096] = [const { AtomicBool::new(false) }; 4096];
#[inline(never)]
pub(crate) fn mutant(number: usize) -> bool {
    static CHOSEN: std::sync::LazyLock<usize> =
        std::sync::LazyLock::new(|| std::env::var("MUTANT").unwrap().parse().unwrap());
    REACHED[number].store(true, Relaxed);
    *CHOSEN == number
}
/// Returns the mutants whose code has run since the last call.
pub fn reached() -> String {
    (0..REACHED.len()).filter(|&it| REACHED[it].swap(false, Relaxed)).map(|it| format!("{it} ")).collect()
}
"""

# A verb, a pattern and the new code. The second group of the pattern is the code that changes.
Change = tuple[str, str, str]
DROP = "if !crate::mutant({0}) {{ {1} }}"
BASIC: list[Change] = [
    ("drop", r"(^ +)((?:self|record|\(record)\.[^{}]*;)($)", DROP),
    ("invert", r"(\bif )((?!.*\blet\b)(?:matches!.*\)(?= \{$)|[^{}]+?))( \{| =>)", "(({1}) != crate::mutant({0}))"),
    ("invert", r"(^ +let (?:is|has|may)_\w+ = (?:(?:move )?\|[^|]*\| )?)([^{}]+)(;$)", "({1}) != crate::mutant({0})"),
]
# Effects other than log lines, and changes of a peer's record or of a list.
STATEMENTS: list[Change] = [
    ("drop", r"(^ +)((?:cx\.)?out\.push\((?!Effect::Log).*;)($)", DROP),
    ("drop", r"(^ +)((?:peer|p|me|own|gossip|slots|open|held|earlier|records)\.[^{}]*;)($)", DROP),
]
OPERAND = r"\*?[\w.]+(?:\(\)[\w.]*)*"
ORDER = re.compile(rf"(?:if |&& |\|\| |\| |= |=> |^ +)({OPERAND}(?: \+ \w+)?) ([<>]=?) ({OPERAND})(?=$|[;,)]| [{{&|=])")
SHIFTED = {"<": "<=", "<=": "<", ">": ">=", ">=": ">"}


@dataclass(frozen=True)
class Mutant:
    file: str
    line: int
    function: str
    change: str

    def __str__(self) -> str:
        return f"{self.file}:{self.line}: {self.change}"


class Copy:
    """The files of the copy, and its mutants. Number 0 is the unchanged code."""

    def __init__(self, name: str) -> None:
        self.root = ROOT / "target" / "mutants" / name
        self.built = self.root / "target" / "debug"
        self.mutants = [Mutant("", 0, "", "no change")]
        lib = (ROOT / "model/src/lib.rs").read_text()
        self.changed = {"model/src/lib.rs": "#![allow(warnings)]\n" + lib + SWITCH}

    def add(self, mutant: Mutant) -> int:
        self.mutants.append(mutant)
        return len(self.mutants) - 1

    def mutate(self, path: Path, is_thorough: bool) -> None:
        """Drops statements and inverts conditions. The thorough way also shifts comparisons and inverts results."""
        lines = path.read_text().split("\n")
        file, function, end_of_body = str(path.relative_to(ROOT / "model/src")), "", None
        for at, line in enumerate(list(lines)):
            if line == "#[cfg(test)]":
                break
            if head := re.search(r"\bfn (\w+)", line):
                function = "" if "const fn" in line else head[1]
            if line.lstrip().startswith("//") or not function:
                continue
            changes = [] if lines[at - 1].endswith("=") else BASIC + STATEMENTS * is_thorough
            for verb, pattern, form in changes:
                if found := re.search(pattern, line):
                    number = self.add(Mutant(file, at + 1, function, f"{verb} `{found[2]}`"))
                    lines[at] = line[: found.start(2)] + form.format(number, found[2]) + line[found.end(2) :]
                    break
            if not is_thorough:
                continue
            for left, order, right in ORDER.findall(line):
                old, new = f"{left} {order} {right}", f"{left} {SHIFTED[order]} {right}"
                number = self.add(Mutant(file, at + 1, function, f"shift to `{new}`"))
                lines[at] = lines[at].replace(old, f"(if crate::mutant({number}) {{ {new} }} else {{ {old} }})")
            if " / 2 + 1" in line:
                number = self.add(Mutant(file, at + 1, function, "let half be a majority"))
                lines[at] = lines[at].replace(" / 2 + 1", f".saturating_sub(crate::mutant({number}).into()) / 2 + 1")
            if found := re.match(r"( *).*-> bool \{$", line):
                number = self.add(Mutant(file, at + 1, function, "invert the result"))
                lines[at] += f" crate::mutant({number}) != (|| -> bool {{"
                end_of_body = found[1] + "}"
            elif line == end_of_body:
                lines[at], end_of_body = line + ")() }", None
        self.changed[f"model/src/{file}"] = "\n".join(lines)

    def build(self, driver: str) -> None:
        """Compiles the driver as `examples/mutant`. Only changed files are written, so a second build is short."""
        self.changed["model/examples/mutant.rs"] = driver
        listed = subprocess.check_output(["git", "ls-files", "-co", "--exclude-standard"], cwd=ROOT, text=True)
        for name in {*self.changed, *(it for it in listed.splitlines() if (ROOT / it).is_file())}:
            content = self.changed[name].encode() if name in self.changed else (ROOT / name).read_bytes()
            path = self.root / name
            if not path.exists() or path.read_bytes() != content:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(content)
                path.chmod(0o755)
        command = "cargo build --quiet -p slotproof-model --features check --example mutant --target-dir target"
        settings = ["profile.dev.incremental=true", "profile.dev.package.slotproof-model.codegen-units=256"]
        subprocess.run(command.split() + [f"--config={it}" for it in settings], cwd=self.root, check=True)


def set_limits(seconds: int) -> None:
    """Sets the limits that each later child inherits. A child that reaches them leaves no core file.

    The time is processor time, so that a busy machine changes no result.
    """
    for kind, most in {resource.RLIMIT_DATA: 1 << 30, resource.RLIMIT_CPU: seconds, resource.RLIMIT_CORE: 0}.items():
        soft, hard = resource.getrlimit(kind)
        resource.setrlimit(kind, (most if soft == resource.RLIM_INFINITY else min(most, soft), hard))
