"""Prints rustdoc's description of types, bounds and generic parameters as Rust."""

from collections.abc import Iterable
from typing import NamedTuple

from paths import Paths
from rustdoc import Json, variant_of


def angled(parts: Iterable[str]) -> str:
    text = ", ".join(parts)
    return f"<{text}>" if text else ""


def named_parameters(generics: Json) -> list[Json]:
    """Leaves out the parameters that rustdoc makes up for `impl Trait`."""
    return [each for each in generics["params"] if not each["kind"].get("type", {}).get("is_synthetic")]


class Syntax(NamedTuple):
    paths: Paths
    # This is printed for `Self`.
    own_type: str = "Self"
    # This is printed for an elided lifetime.
    elided: str = "'_"

    def type(self, value: Json) -> str:
        kind, content = variant_of(value)
        if kind == "resolved_path":
            return self.path(content)
        if kind in ("generic", "primitive"):
            return {"Self": self.own_type, "never": "!"}.get(content, content)
        if kind == "tuple":
            return f"({', '.join(map(self.type, content))}{',' if len(content) == 1 else ''})"
        if kind == "slice":
            return f"[{self.type(content)}]"
        if kind == "array":
            return f"[{self.type(content['type'])}; {content['len']}]"
        if kind == "borrowed_ref":
            lifetime = f"{self.lifetime(content['lifetime'])} ".removeprefix("'_ ")
            return f"&{lifetime}{'mut ' if content['is_mutable'] else ''}{self.operand(content['type'])}"
        if kind == "impl_trait":
            return f"impl {self.bounds(content)}"
        if kind == "dyn_trait":
            traits = [self.binder(each) + self.path(each["trait"]) for each in content["traits"]]
            return "dyn " + " + ".join(traits + ([self.lifetime(content["lifetime"])] if content["lifetime"] else []))
        if kind == "function_pointer":
            inputs = [each for _, each in content["sig"]["inputs"]]
            return f"{self.binder(content)}fn{self.call(inputs, content['sig']['output'])}"
        if kind == "qualified_path":
            return f"<{self.type(content['self_type'])} as {self.path(content['trait'])}>::{content['name']}"
        raise NotImplementedError(f"syntax.py can't print the type {value}")

    def operand(self, value: Json) -> str:
        """Prints a type in a place where a `+` would be ambiguous."""
        text = self.type(value)
        return f"({text})" if text.startswith(("dyn ", "impl ")) and " + " in text else text

    def lifetime(self, name: Json) -> str:
        return self.elided if name in (None, "'_") else name

    def binder(self, value: Json) -> str:
        names = [each["name"] for each in value["generic_params"]]
        return f"for{angled(names)} " if names else ""

    def call(self, inputs: list[Json], output: Json) -> str:
        """Prints the part after `Fn` or `fn`, which has elided lifetimes of its own."""
        inner = self._replace(elided="'_")
        return f"({', '.join(map(inner.type, inputs))})" + (f" -> {inner.operand(output)}" if output else "")

    def path(self, value: Json, constraints: Iterable[str] = ()) -> str:
        name = self.paths.name(value["id"])
        if not value["args"]:
            return name + angled(constraints)
        kind, content = variant_of(value["args"])
        if kind == "parenthesized":
            return name + self.call(content["inputs"], content["output"])
        arguments = [*map(self.argument, content["args"]), *map(self.constraint, content["constraints"])]
        return name + angled([*arguments, *constraints])

    def argument(self, value: Json) -> str:
        kind, content = variant_of(value)
        if kind == "const":
            return content["expr"]
        return self.lifetime(content) if kind == "lifetime" else self.type(content)

    def constraint(self, value: Json) -> str:
        kind, content = variant_of(value["binding"])
        if kind == "equality":
            return f"{value['name']} = {self.type(content['type'])}"
        return f"{value['name']}: {self.bounds(content)}"

    def bounds(self, values: list[Json]) -> str:
        return " + ".join(map(self.bound, values))

    def bound(self, value: Json) -> str:
        kind, content = variant_of(value)
        if kind == "outlives":
            return self.lifetime(content)
        if kind == "use":
            return f"use<{', '.join(self.lifetime(variant_of(each)[1]) for each in content)}>"
        return self.binder(content) + ("?" if content["modifier"] == "maybe" else "") + self.path(content["trait"])

    def parameters(self, generics: Json) -> list[str]:
        declared = []
        for each in named_parameters(generics):
            kind, content = variant_of(each["kind"])
            if kind == "const":
                declared.append(f"const {each['name']}: {self.type(content['type'])}")
                continue
            bounds = " + ".join(content["outlives"]) if kind == "lifetime" else self.bounds(content["bounds"])
            declared.append(f"{each['name']}: {bounds}" if bounds else each["name"])
        return declared

    def predicates(self, generics: Json) -> list[str]:
        declared = []
        for kind, content in map(variant_of, generics["where_predicates"]):
            if kind == "lifetime_predicate":
                declared.append(f"{content['lifetime']}: {' + '.join(content['outlives'])}")
            else:
                declared.append(f"{self.binder(content)}{self.type(content['type'])}: {self.bounds(content['bounds'])}")
        return declared
