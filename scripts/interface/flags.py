"""Lists the command line of the tool, and tries a stored list on another build.

The help shows neither aliases nor the values of custom parsers, so the parser itself is asked. Each such
question ends with `--help`, and so no command runs.
"""

import re
import subprocess
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import zip_longest
from pathlib import Path

from facts import DUTY, Facts

# `node` passes all arguments to a server, even `--help`. Only the tool itself starts `variant-node`.
SERVER, INTERNAL = "node", {"help", "variant-node"}
ALIAS, ACCEPTS = "also ", "accepts "
# A flag that accepts this value takes any text.
ANY = "any-text"
SAMPLES = ["0", "1", "0.5", "100", "0-9,20", "90s", "5m", "2h", "512K", "512M", "2G"]
SAMPLES_OF = {
    "--sweep": ["stale_headers=0,1"],
    "--switch": [f"hands_over={word}" for word in ("on", "off", "true", "false")],
    "--weight": ["a=1.5"],
}
FLAG = re.compile(r"(?:(-\w)(?:, )?)?(--[\w-]+)?(.*)")


@dataclass
class Argument:
    """A flag or a positional argument as the help shows it. Its facts have no placeholders."""

    facts: set[str]
    text: str


def shape(placeholders: str) -> set[str]:
    """Returns the facts of the values after a flag, such as `<ID>...`."""
    if not placeholders.strip(". "):
        return {"takes no value"}
    count = placeholders.count("<")
    facts = {f"takes {count} values" if count > 1 else "takes a value"}
    if "[" in placeholders:
        facts.add("takes no value")
    if "..." in placeholders:
        facts.add("takes several values")
    return facts


class Command:
    """The tool or one of its subcommands. The name is like `slotproof cluster fix`."""

    def __init__(self, tool: Path, name: str) -> None:
        self.tool, self.name, self.words = tool, name, name.split()[1:]
        shown = self.run("help", *self.words)
        self.exists, self.help = shown.returncode == 0, shown.stdout
        self.arguments = dict(self.read_help()) if self.exists else {}

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        line = [str(self.tool), *words]
        return subprocess.run(line, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)

    def error(self, *words: str) -> str:
        """Returns why the parser refuses these words, or an empty text. A flag may take one `--help` as its value."""
        done = self.run(*self.words, *words, "--help", "--help")
        return (done.stderr or "no message") if done.returncode else ""

    def read_help(self) -> Iterator[tuple[str, Argument]]:
        usage, _, rest = self.help.partition("Usage: ")[2].partition("\n")
        place = 0
        for entry in re.split(r"^(?:  (?=[-<\[])| {6}(?=--))", rest, flags=re.MULTILINE)[1:]:
            head = re.split(r"  |\n", entry)[0]
            if head.startswith("-"):
                short, long, values = FLAG.findall(head)[0]
                name, facts = long or short, shape(values)
                if short and long:
                    facts.add(ALIAS + short)
                is_required = name in usage.split()
            else:
                place += 1
                name, facts = f"#{place}", shape(head) - {"takes no value"}
                is_required = head.startswith("<")
            yield name, Argument(facts | ({DUTY + "it"} if is_required else set()), entry)

    def facts(self) -> set[str]:
        signs = {"a subcommand": r"<COMMAND>\n", "one of several arguments": r"\|--"}
        return {"command", *(DUTY + what for what, sign in signs.items() if re.search(f"Usage: .*{sign}", self.help))}

    def resolve(self, flag: str) -> tuple[str, set[str]] | None:
        """Returns the main name of a flag, and its shape. The parser's error for a misuse has both."""
        for misuse in ([f"{flag}={ANY}"] * 2, [flag] * 2):
            error = self.error(*misuse)
            if "unexpected argument" in error:
                return None
            if named := re.search(r"(?:for|the argument) '(--[\w-]+)([^']*)'", error):
                return named[1], shape(named[2])
        return None

    def accepted(self, values: list[tuple[str, str]]) -> list[tuple[str, str]]:
        """Returns those pairs of an argument and a value that the parser accepts. One process tries them all."""
        if not self.error(*(value if name == "#1" else f"{name}={value}" for name, value in values)):
            return values
        return [pair for pair in values if len(values) > 1 and self.accepted([pair])]

    def values_of(self, name: str, known: dict[str, set[str]]) -> set[str]:
        """Finds accepted values among the samples, and among the words of the help and of the errors."""
        text = self.arguments[name].text
        if text not in known:
            if self.accepted([(name, ANY)]):
                return known.setdefault(text, {ANY})
            errors = " ".join(self.error(f"{name}={value}") for value in (ANY, "4000000000"))
            words = re.findall(r"[a-zA-Z][\w.-]*\w", f"{text} {errors}")
            limits = re.findall(r"\d+(?=\.\.)|(?<=\.\.=)\d+", errors)
            found = {value for value in SAMPLES_OF.get(name, SAMPLES) + limits if self.accepted([(name, value)])}
            names = [] if found else [word for word in sorted(set(words)) if self.accepted([(name, word)])]
            # A parser that ignores the end of its value takes no list.
            is_strict = names and not self.accepted([(name, f"{names[0]},{ANY}")])
            joined = [",".join(names[:2])] if is_strict else []
            known[text] = found | set(names) | {value for value in joined if self.accepted([(name, value)])}
        return known[text]


def listed(tool: Path, aliases: Iterable[str]) -> Facts:
    """Returns the facts of all commands. The completion script also names the hidden commands and flags."""
    script = Command(tool, "slotproof").run("completions", "elvish").stdout
    facts: Facts = {}
    known: dict[str, set[str]] = {}
    for path, body in re.findall(r"&'(.*?)'= \{(.*?)^ *\}", script, re.DOTALL | re.MULTILINE):
        if INTERNAL & set(path.split(";")):
            continue
        command = Command(tool, path.replace(";", " "))
        facts[command.name] = command.facts()
        if command.words != [SERVER]:
            for flag in sorted({*re.findall(r"cand (--\S+)", body), *aliases} - set(command.arguments)):
                if found := command.resolve(flag):
                    argument = command.arguments.setdefault(found[0], Argument(found[1], found[0]))
                    argument.facts |= {ALIAS + flag} - {ALIAS + found[0]}
        for name, argument in command.arguments.items():
            has_values = "takes a value" in argument.facts if name[0] == "-" else "possible values" in argument.text
            values = command.values_of(name, known) if has_values else set()
            facts[f"{command.name} {name}"] = argument.facts | {ACCEPTS + value for value in values}
    return facts


def aliases_in(tree: Path) -> list[str]:
    """Returns the aliases that the source names, of any command."""
    source = "".join(file.read_text() for file in (tree / "harness/src").rglob("*.rs"))
    lists = re.findall(r'alias(?:es)? = ("[^"]*"|\[[^]]*\])', source)
    return [f"--{name}" for name in re.findall(r'"([^"]*)"', " ".join(lists))]


def current(tool: Path, released: Facts) -> Facts:
    """Returns the facts of the released commands in this build. Only released aliases and values are tried."""
    facts: Facts = {}
    for name in (name for name, old in released.items() if "command" in old):
        command = Command(tool, name)
        if command.exists:
            own = {path.split()[-1]: old for path, old in released.items() if re.fullmatch(rf"{name} [-#]\S+", path)}
            facts[name] = command.facts()
            facts |= {f"{name} {argument}": new for argument, new in tried(command, own).items()}
    return facts


def tried(command: Command, released: Facts) -> Facts:
    facts = {name: set(argument.facts) for name, argument in command.arguments.items()}
    values = []
    for name, old in released.items():
        main = name
        if name not in facts:
            # The flag is hidden, or has become an alias.
            if not (name.startswith("-") and (found := command.resolve(name))):
                continue
            main = found[0]
            facts[name] = found[1] | facts.get(main, set())
        for alias in (fact.removeprefix(ALIAS) for fact in old - facts[name] if fact.startswith(ALIAS)):
            if (found := command.resolve(alias)) and found[0] == main:
                facts[name].add(ALIAS + alias)
        values.append([(name, fact.removeprefix(ACCEPTS)) for fact in sorted(old) if fact.startswith(ACCEPTS)])
    for row in zip_longest(*values):
        for name, value in command.accepted([pair for pair in row if pair]):
            facts[name].add(ACCEPTS + value)
    return facts
