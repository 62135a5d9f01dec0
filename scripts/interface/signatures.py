"""Writes the types and signatures of rustdoc's JSON as text.

The text leaves out what no caller can depend on: names of parameters, and the way in which the source
spells a path. A form that this module does not know is an error, so it cannot pass unseen.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

Json = Any


def tagged(value: Json) -> tuple[str, Json]:
    """Returns the variant and the content of an enum of Rust."""
    return (value, None) if isinstance(value, str) else next(iter(value.items()))


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return f"<{text}>" if text else ""


@dataclass
class Signatures:
    name_of: Callable[[int], str]
    # Within an `impl`, this type is written as `Self`.
    own: str = ""

    def type(self, value: Json) -> str:
        text = self.spelled(value)
        return "Self" if text == self.own else text

    def spelled(self, value: Json) -> str:
        kind, it = tagged(value)
        match kind:
            case "primitive" | "generic":
                return str(it)
            case "resolved_path":
                return self.path(it)
            case "tuple":
                return f"({', '.join(map(self.type, it))})"
            case "slice":
                return f"[{self.type(it)}]"
            case "array":
                return f"[{self.type(it['type'])}; {it['len']}]"
            case "borrowed_ref":
                lifetime = f"{it['lifetime']} " if it["lifetime"] else ""
                return f"&{lifetime}{'mut ' * it['is_mutable']}{self.type(it['type'])}"
            case "raw_pointer":
                return f"*{'mut' if it['is_mutable'] else 'const'} {self.type(it['type'])}"
            case "impl_trait":
                return f"impl {self.bounds(it)}"
            case "dyn_trait":
                traits = sorted(self.path(one["trait"]) for one in it["traits"])
                return "dyn " + " + ".join(filter(None, [*traits, it["lifetime"]]))
            case "function_pointer":
                return self.function("", it)
            case "qualified_path":
                return f"{self.type(it['self_type'])}::{it['name']}{self.arguments(it['args'])}"
        raise ValueError(f"an unknown kind of type: {value}")

    def path(self, path: Json) -> str:
        return self.name_of(path["id"]) + self.arguments(path["args"])

    def arguments(self, arguments: Json) -> str:
        if not arguments:
            return ""
        kind, it = tagged(arguments)
        if kind == "parenthesized":
            return self.call(it["inputs"], it["output"])
        parts = [self.argument(one) for one in it["args"]]
        for constraint in it["constraints"]:
            how, to = tagged(constraint["binding"])
            parts.append(constraint["name"] + (f" = {self.argument(to)}" if how == "equality" else f": {self.bounds(to)}"))
        return angled(parts)

    def argument(self, argument: Json) -> str:
        kind, it = tagged(argument)
        return self.type(it) if kind == "type" else str(it if kind == "lifetime" else it["expr"])

    def bounds(self, bounds: Json) -> str:
        return " + ".join(sorted(map(self.bound, bounds)))

    def bound(self, bound: Json) -> str:
        kind, it = tagged(bound)
        if kind == "use":
            return f"use<{', '.join(tagged(one)[1] for one in it)}>"
        if kind == "outlives":
            return str(it)
        return ("?" if it["modifier"] == "maybe" else "") + self.path(it["trait"])

    def generic(self, head: str, generics: Json, tail: str = "") -> str:
        """Writes the parameters between `head` and `tail`, and all their bounds in one `where`."""
        names, bounds = [], set[str]()
        for parameter in generics["params"]:
            name, (kind, it) = parameter["name"], tagged(parameter["kind"])
            if kind == "lifetime":
                names.append(name)
                bounds.update(f"{name}: {other}" for other in it["outlives"])
            elif kind == "const":
                names.append(f"const {name}: {self.type(it['type'])}" + (f" = {it['default']}" if it["default"] else ""))
            elif not it["is_synthetic"]:
                names.append(name + (f" = {self.type(it['default'])}" if it["default"] else ""))
                bounds.update(f"{name}: {self.bound(one)}" for one in it["bounds"])
        for kind, it in map(tagged, generics["where_predicates"]):
            if kind == "lifetime_predicate":
                bounds.update(f"{it['lifetime']}: {other}" for other in it["outlives"])
            else:
                bounds.update(f"{self.type(it['type'])}: {self.bound(one)}" for one in it["bounds"])
        return head + angled(names) + tail + (f" where {', '.join(sorted(bounds))}" if bounds else "")

    def call(self, inputs: Json, output: Json) -> str:
        return f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")

    def function(self, name: str, it: Json) -> str:
        header, inputs = it["header"], it["sig"]["inputs"]
        kind = "method" if inputs and inputs[0][0] == "self" else "fn"
        head = f"{'async ' * header['is_async']}{'unsafe ' * header['is_unsafe']}{kind} {name}".strip()
        call = self.call([of for _, of in inputs], it["sig"]["output"])
        return self.generic(head, it["generics"], call) if "generics" in it else head + call
