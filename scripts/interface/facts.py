"""Lists the facts on which a program can depend, for each public path of some crates.

A later version may add facts, and must keep all. So what forbids growth is a fact too: an exhaustive
type has one that names all its fields or variants.
"""

from collections.abc import Container, Iterator
from functools import partial

from signatures import Json, Signatures, tagged

Facts = dict[str, set[str]]
# The crate that defines an item, and its number there.
Key = tuple[str, int]

# Rustdoc shows further auto traits, which a program for stable Rust cannot name.
AUTO_TRAITS = {"Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe"}
# No program can call `Drop`, which may move into a field. The other two are unstable.
IGNORED_TRAITS = {"Drop", "StructuralPartialEq", "TrivialClone"}
# The one kind of fact that may go and must not come: what each implementation of a trait has to define.
DUTY = "requires "


class Interface:
    """The public items of crates. Of an item's paths, the shortest `released` one is its name."""

    def __init__(self, crates: list[Json], released: Container[str] = ()) -> None:
        self.crates = {it["index"][str(it["root"])]["name"]: it for it in crates}
        self.defined = {
            (place["kind"], *place["path"]): (name, int(number))
            for name, crate in self.crates.items()
            for number, place in crate["paths"].items()
            if place["crate_id"] == 0 and number in crate["index"]
        }
        self.paths: dict[Key, list[str]] = {}
        for name, crate in self.crates.items():
            self.visit((name, crate["root"]), name, ())
        for key, paths in self.paths.items():
            # A type may have got its first public path since the release.
            if self.item(key) and self.unnamed(key) in released and not any(path in released for path in paths):
                paths.append(self.unnamed(key))
            paths.sort(key=lambda path: (path not in released, path.count("::"), path))
        self.pending = list(self.paths)

    def item(self, key: Key) -> Json:
        """Returns an item, or `None` if another project defines it."""
        item = self.crates[key[0]]["index"].get(str(key[1]))
        return item if item and item["crate_id"] == 0 else None

    def unnamed(self, key: Key) -> str:
        return f"{key[0]}::_::{self.item(key)['name']}"

    def resolve(self, crate: str, number: int) -> Key:
        if self.item((crate, number)):
            return crate, number
        place = self.crates[crate]["paths"][str(number)]
        return self.defined.get((place["kind"], *place["path"]), (crate, number))

    def visit(self, key: Key, path: str, above: tuple[Key, ...]) -> None:
        self.paths.setdefault(key, []).append(path)
        item = self.item(key)
        if item and "module" in item["inner"] and key not in above:
            for name, child in self.children(key):
                self.visit(child, f"{path}::{name}", (*above, key))

    def children(self, module: Key) -> list[tuple[str, Key]]:
        named, globbed = [], []
        for number in self.item(module)["inner"]["module"]["items"]:
            item = self.item((module[0], number))
            kind, it = tagged(item["inner"])
            if kind != "use":
                named.append((item["name"], (module[0], number)))
            elif it["is_glob"]:
                globbed += self.children(self.resolve(module[0], it["id"]))
            else:
                named.append((it["name"], self.resolve(module[0], it["id"])))
        return named + [child for child in globbed if child[0] not in dict(named)]

    def name_of(self, crate: str, number: int) -> str:
        key = self.resolve(crate, number)
        if self.item(key):
            if key not in self.paths:
                # A program can use a type that a function returns, even if it cannot name it.
                self.paths[key] = [self.unnamed(key)]
                self.pending.append(key)
            return self.paths[key][0]
        # The inner modules of other crates change with their versions.
        first, *modules, last = self.crates[crate]["paths"][str(number)]["path"]
        if first not in ("std", "core", "alloc"):
            return f"{first}::{last}"
        return f"{modules[0]}::{last}" if modules[0] in ("io", "fmt", "sync") else str(last)

    def facts(self) -> Facts:
        facts: Facts = {}
        # The list grows while it is read.
        for key in self.pending:
            name, item = self.name_of(*key), self.item(key)
            if item and "module" in item["inner"]:
                # A module promises only its items.
                continue
            if item:
                facts.setdefault(name, set()).update(self.of_item(key, "", Signatures(partial(self.name_of, key[0]))))
            for path in set(self.paths[key]) - {name}:
                facts.setdefault(path, set()).add(f"is {name}")
        return facts

    def of_item(self, key: Key, name: str, write: Signatures) -> Iterator[str]:
        """Yields the facts of an item. Only a member of a type or of a trait has a `name`."""
        crate, item = key[0], self.item(key)
        kind, it = tagged(item["inner"])
        match kind:
            case "function":
                yield write.function(name, it)
                if it["header"]["is_const"]:
                    yield f"const fn {name}".strip()
            case "constant" | "assoc_const":
                yield f"const {name}".strip() + f": {write.type(it['type'])}"
            case "static":
                yield f"static{' mut' * it['is_mutable']}: {write.type(it['type'])}"
            case "type_alias" | "assoc_type":
                tail = f" = {write.type(it['type'])}" if it["type"] else f": {write.bounds(it['bounds'])}"
                yield write.generic(f"type {name}".strip(), it["generics"], tail.removesuffix(": "))
            case "macro":
                yield "macro"
            case "struct":
                yield write.generic("struct", it["generics"])
                yield from self.of_fields(crate, item, write)
            case "enum":
                yield write.generic("enum", it["generics"])
                yield from self.of_variants(crate, item, write)
            case "trait":
                yield from self.of_trait(crate, it, write)
            case _:
                raise ValueError(f"an unknown kind of item: {kind}")
        if kind in ("struct", "enum", "trait"):
            for number in it["implementations" if kind == "trait" else "impls"]:
                if block := self.item((crate, number)):
                    yield from self.of_impl(key, block["inner"]["impl"], write)

    def of_fields(self, crate: str, item: Json, write: Signatures) -> list[str]:
        """Returns one fact for an exhaustive struct or variant, and otherwise one for each field."""
        shape, it = tagged(tagged(item["inner"])[1]["kind"])
        numbers = it if shape == "tuple" else it["fields"] if it else []
        has_private = None in numbers if shape == "tuple" else it and it["has_stripped_fields"]
        public = [self.item((crate, number)) for number in numbers if number is not None]
        fields = sorted(f"{one['name']}: {write.type(one['inner']['struct_field'])}" for one in public)
        # A hidden field makes each literal end with `..`.
        has_hidden = any({"other": "#[doc(hidden)]"} in one["attrs"] for one in public)
        if has_private or has_hidden or "non_exhaustive" in item["attrs"]:
            return ["{ .. }"] * ("variant" in item["inner"]) + [f"field {one}" for one in fields]
        return ["unit" if it is None else f"exactly {{ {', '.join(fields)} }}"]

    def of_variants(self, crate: str, item: Json, write: Signatures) -> Iterator[str]:
        names = []
        for number in item["inner"]["enum"]["variants"]:
            variant = self.item((crate, number))
            value = variant["inner"]["variant"]["discriminant"]
            names.append(variant["name"] + (f" = {value['value']}" if value else ""))
            yield from (f"variant {names[-1]} {fact}" for fact in self.of_fields(crate, variant, write))
        if "non_exhaustive" not in item["attrs"]:
            # The order decides casts and derived comparisons.
            yield f"exactly {{ {', '.join(names)} }}"

    def of_trait(self, crate: str, it: Json, write: Signatures) -> Iterator[str]:
        above = f": {write.bounds(it['bounds'])}".removesuffix(": ")
        yield write.generic(f"{'unsafe ' * it['is_unsafe']}trait", it["generics"], above)
        if it["is_dyn_compatible"]:
            yield "dyn compatible"
        for number in it["items"]:
            member = self.item((crate, number))
            kind, inner = tagged(member["inner"])
            yield from self.of_item((crate, number), member["name"], write)
            if not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]:
                yield DUTY + member["name"]

    def of_impl(self, owner: Key, it: Json, write: Signatures) -> Iterator[str]:
        if it["is_negative"] or it["blanket_impl"]:
            return
        trait, target = it["trait"] and write.path(it["trait"]), write.type(it["for"])
        if trait in IGNORED_TRAITS or it["is_synthetic"] and trait not in AUTO_TRAITS:
            return
        words = [trait, target != self.name_of(*owner) and f"for {target}"]
        head = write.generic("impl", it["generics"], "".join(f" {word}" for word in words if word))
        if trait:
            yield head
        for number in it["items"]:
            member = self.item((owner[0], number))
            if not trait or "assoc_type" in member["inner"]:
                for fact in self.of_item((owner[0], number), member["name"], Signatures(write.name_of, target)):
                    yield fact if head == "impl" else f"{fact} in {head}"
