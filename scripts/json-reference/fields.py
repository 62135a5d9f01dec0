"""Lists the JSON fields of the tool from its types, so that fields which few runs print are included.

Some of these types are private or local to a function, and rustdoc does not show them. So this module reads
the formatted source. It refuses what it does not understand.
"""

import re
from dataclasses import dataclass
from os.path import commonprefix
from pathlib import Path

# The type that each command prints, and a file in `harness/src` that defines or imports it.
OUTPUTS = {
    "audit": ("Report", "admin/audit/report.rs"),
    "bench": ("Report", "lab/bench/mod.rs"),
    "bench --atomic": ("Report", "lab/bench/atomic.rs"),
    "bench --life-cycle": ("Report", "lab/bench/life.rs"),
    "bench --linearizable": ("Report", "lab/bench/linearizable.rs"),
    "bench --reshard": ("Report", "lab/bench/reshard.rs"),
    "check": ("Json", "cli/spread/mod.rs"),
    "check --compare": ("Vec<Column>", "cli/table.rs"),
    "cluster": ("JsonLine", "cli/json.rs"),
    "plan": ("Report", "admin/planner/report.rs"),
    "plan fix": ("Repair", "admin/planner/repair/mod.rs"),
    "simulate": ("Report", "report/simulate/mod.rs"),
}
# What hand-written code serialises: the `json!` of `check --switch`, `Run`, and one function.
SWITCHED = {
    "scenario": "String",
    "shifts": "BTreeMap<String, Shift>",
    "doubts": "Vec<String>",
    "before": "Run",
    "after": "Run",
}
WRITTEN_AS = {"Run": "Fields"}
NAMES_OF = {"under_both_names": ["stale_headers", "d"]}

ALWAYS, NOT_NULL, VALUE = "always present", "never null", "value "
SCALARS = {"String|str": "string", "bool": "boolean", r"[ui](\d+|size)": "integer", "f32|f64": "number"}
BORROWED = r"&('\w+ )?|<'\w+>"
OPTION = r"Option<(.*)>"
LIST = r"(?:Vec<|BTreeSet<|\[)(.*?)(?:>|(?:; \d+)?\])"
MAP = r"BTreeMap<\w+, (.*)>"
ITEM = re.compile(
    r"^( *)((?:#\[[^\n]*\n *)+)(?:pub\S* )?(struct|enum) (\w+)[^\n{]*\{\n(.*?)^\1\}", re.DOTALL | re.MULTILINE
)
MEMBER = re.compile(r"((?:\s*#\[.*)*)\s*(?:pub(?:\(.*?\))? )?(\w+)(?:: (.*))?,\n")
CASES = {"lowercase": "", "kebab-case": "-", "snake_case": "_"}

# What is known of each JSON path.
Facts = dict[str, set[str]]
# The text of each file, by its path.
Sources = dict[str, str]


def sources_of(tree: Path) -> Sources:
    """Reads the model and the tool, without comments and unit tests."""
    files = [file for crate in ("harness", "model") for file in (tree / crate / "src").rglob("*.rs")]
    texts = {str(file.relative_to(tree)): file.read_text() for file in files if file.stem != "tests"}
    return {
        name: re.sub(r"\n *//.*", "", text.partition("#[cfg(test)]\nmod tests {")[0]) for name, text in texts.items()
    }


def options(attributes: str, known: set[str]) -> dict[str, str]:
    """Returns the options of `serde` in some attributes."""
    found = dict(re.findall(r'(\w+)(?: = "([^"]*)")?', " ".join(re.findall(r"serde\((.*)\)", attributes))))
    if unknown := set(found) - known - {"default", "alias", "deny_unknown_fields"}:
        raise ValueError(f"fields.py does not know the options {sorted(unknown)} of serde")
    return found


@dataclass
class Item:
    """A struct or an enum that derives `Serialize`."""

    file: str
    attributes: str
    kind: str
    name: str
    body: str

    def members(self) -> list[tuple[str, str, dict[str, str]]]:
        """Returns the name in JSON, the type and the options of each field or variant."""
        if rest := MEMBER.sub("", self.body).strip():
            raise ValueError(f"fields.py cannot read {rest!r} in {self.name} of {self.file}")
        case = options(self.attributes, {"rename_all"}).get("rename_all")
        members = []
        for attributes, name, rust in MEMBER.findall(self.body):
            how = options(attributes, {"rename", "skip", "skip_serializing_if", "flatten", "serialize_with"})
            renamed = re.sub(r"_|(?<=.)(?=[A-Z])", CASES[case], name).lower() if case else name
            if "skip" not in how:
                members.append((how.get("rename", renamed), rust, how))
        return members


class Types:
    """Collects the facts of types. In a path, `[]` is each element of a list, and `*` each value of a map."""

    def __init__(self, sources: Sources) -> None:
        self.sources = sources
        items = (
            Item(file, *it[1:]) for file, text in sources.items() if "Serialize" in text for it in ITEM.findall(text)
        )
        self.items = [item for item in items if "Serialize" in item.attributes]
        self.facts: Facts = {}

    def find(self, name: str, file: str) -> Item:
        """Returns the nearest type with this name, in the crate from which the file imports it."""
        is_of_model = re.search(rf"^use slotproof_model::[^;]*\b{name}[,;}}]", self.sources[file], re.MULTILINE)
        place = ["model"] if is_of_model else file.removesuffix(".rs").split("/")
        imported = re.search(rf"^use crate::((?:\w+::)+)[^;:]*\b{name}[,;}}]", self.sources[file], re.MULTILINE)
        if imported:
            place = [*place[:2], *imported[1].split("::")]
        written = WRITTEN_AS.get(name, name)
        named = [item for item in self.items if item.name == written]
        nearness = [len(commonprefix([place, item.file.removesuffix(".rs").split("/")])) for item in named]
        if not named or nearness.count(max(nearness)) > 1:
            raise ValueError(f"fields.py cannot tell which type {name} is in {file}")
        return named[nearness.index(max(nearness))]

    def add(self, path: str, rust: str, file: str) -> set[str]:
        """Adds a value and all its parts. Returns the facts of the value."""
        rust = re.sub(BORROWED, "", rust)
        facts = self.facts.setdefault(path, {NOT_NULL})
        if inner := re.fullmatch(OPTION, rust):
            self.add(path, inner[1], file).discard(NOT_NULL)
        elif inner := re.fullmatch(LIST, rust):
            facts.add("list")
            self.add(f"{path}[]", inner[1], file)
        elif inner := re.fullmatch(MAP, rust):
            facts.add("object")
            self.add(f"{path}.*", inner[1], file)
        elif scalar := {kind for pattern, kind in SCALARS.items() if re.fullmatch(pattern, rust)}:
            facts |= scalar
        elif (item := self.find(rust, file)).kind == "enum":
            facts |= {"string", *(VALUE + name for name, _, _ in item.members())}
        else:
            facts.add("object")
            self.add_fields(path, item)
        return facts

    def add_fields(self, path: str, item: Item) -> None:
        for name, rust, how in item.members():
            if "serialize_with" in how:
                for written in NAMES_OF[how["serialize_with"]]:
                    self.add(f"{path}.{written}", rust, item.file).add(ALWAYS)
            elif "flatten" in how:
                self.add(path, rust, item.file)
            else:
                facts = self.add(f"{path}.{name}", rust, item.file)
                if "skip_serializing_if" not in how:
                    facts.add(ALWAYS)
                elif how["skip_serializing_if"] == "Option::is_none":
                    facts.add(NOT_NULL)


def declared(sources: Sources) -> Facts:
    """Returns the facts of each field, under a path like `audit $.findings[].kind`."""
    types = Types(sources)
    for command, (rust, file) in OUTPUTS.items():
        types.add(f"{command} $", rust, f"harness/src/{file}")
    types.facts["check --switch $"] = {"object", NOT_NULL}
    for name, rust in SWITCHED.items():
        types.add(f"check --switch $.{name}", rust, "harness/src/cli/switched.rs").add(ALWAYS)
    return types.facts
