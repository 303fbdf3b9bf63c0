"""Writes the lines of Rust that use an item as a program outside of the crate would.

Most lines define a function `f` that only compiles while the item has its released form.
"""

import sys
from collections.abc import Iterator, Sequence
from string import ascii_lowercase
from typing import NamedTuple

from paths import Paths, Unnameable
from rustdoc import Json, variant_of
from syntax import Syntax, angled, named_parameters

# Programs can't name these traits on stable Rust, or don't rely on them.
IGNORED_TRAITS = {"Drop", "Freeze", "RefUnwindSafe", "StructuralPartialEq", "TrivialClone", "Unpin", "UnsafeUnpin"}
IGNORED_TRAITS |= {"UnwindSafe"}
ANY = "impl Sized"
STATIC = "'static"


class Scope(NamedTuple):
    """A scope has the generic parameters and the `where` clauses that a line needs."""

    parameters: tuple[str, ...] = ()
    predicates: tuple[str, ...] = ()

    def widened(self, syntax: Syntax, generics: Json) -> "Scope":
        parameters, predicates = syntax.parameters(generics), syntax.predicates(generics)
        return Scope((*self.parameters, *parameters), (*self.predicates, *predicates))

    def function(self, inputs: Sequence[str], output: str, body: str, name: str = "fn f") -> str:
        lifetimes_first = sorted(self.parameters, key=lambda parameter: not parameter.startswith("'"))
        result = f" -> {output}" if output else ""
        where = f" where {', '.join(self.predicates)}" if self.predicates else ""
        return f"{name}{angled(lifetimes_first)}({', '.join(inputs)}){result}{where} {{ {body} }}"

    def line(self, inputs: Sequence[str], output: str, body: str, name: str = "fn f") -> str:
        return f"item!({self.function(inputs, output, body, name)});"


def of_crate(paths: Paths) -> Iterator[str]:
    syntax = Syntax(paths)
    for number, names in paths.of_item.items():
        item = paths.item(number)
        kind, content = variant_of(item["inner"]) if item else ("foreign", None)
        for path in names:
            yield from of_path(syntax, path, names[0], kind, content)
        if kind in ("struct", "enum"):
            yield from of_data(syntax, names[0], item)
            yield from of_impls(paths, [paths.item(each)["inner"]["impl"] for each in content["impls"]])
        elif kind == "trait":
            yield from of_trait(paths, names[0], content)


def applied(path: str, generics: Json) -> str:
    return path + angled(each["name"] for each in generics["params"])


def of_path(syntax: Syntax, path: str, first_path: str, kind: str, content: Json) -> Iterator[str]:
    """Uses one path of an item. All paths of a type must lead to the same type."""
    if kind == "function":
        yield of_function(syntax, Scope(), path, content)
    elif kind == "constant":
        yield of_constant(syntax, Scope(), path, content)
    elif kind == "static":
        yield Scope().line([], f"*const {syntax._replace(elided=STATIC).type(content['type'])}", f"&raw const {path}")
    else:
        yield f"use nacre::{path} as _;"
    if kind == "type_alias" or (kind in ("struct", "enum") and path != first_path):
        generics = content["generics"]
        same = syntax.type(content["type"]) if kind == "type_alias" else applied(first_path, generics)
        yield Scope().widened(syntax, generics).line([f"a: *mut {applied(path, generics)}"], f"*mut {same}", "a")


def of_constant(syntax: Syntax, scope: Scope, path: str, constant: Json) -> str:
    return scope.line([], syntax._replace(elided=STATIC).type(constant["type"]), path, "const fn f")


def of_function(syntax: Syntax, scope: Scope, path: str, function: Json) -> str:
    """Calls the function from a wrapper that has the released signature."""
    try:
        return wrapper(syntax, scope.widened(syntax, function["generics"]), path, function)
    except Unnameable as error:
        print(f"The signature of {path} is not checked: {error} has no public path.", file=sys.stderr)
        return scope.line([], "", f"let _ = {path};")


def wrapper(syntax: Syntax, scope: Scope, path: str, function: Json) -> str:
    signature, header = function["sig"], function["header"]
    types = [syntax.type(each) for _, each in signature["inputs"]]
    output = syntax.type(signature["output"]) if signature["output"] else ""
    # The result of a method borrows from `self`. The wrapper is no method, so it has to name this lifetime.
    if output and types and signature["inputs"][0][0] == "self" and types[0].startswith("&"):
        borrowing = syntax._replace(elided="'this")
        if (named := borrowing.type(signature["output"])) != output:
            output, types[0] = named, borrowing.type(signature["inputs"][0][1])
            scope = scope._replace(parameters=("'this", *scope.parameters))
    names = ascii_lowercase[: len(types)]
    inputs = [f"{name}: {each}" for name, each in zip(names, types)]
    explicit = [each["name"] for each in named_parameters(function["generics"]) if "lifetime" not in each["kind"]]
    call = f"{path}{'::' if explicit else ''}{angled(explicit)}({', '.join(names)})"
    if not header["is_async"]:
        return scope.line(inputs, output, call, "const fn f" if header["is_const"] else "fn f")
    # Rustdoc doesn't say whether a future is `Send`. So far all are, unless that depends on a type parameter.
    is_generic = scope.parameters and not all(each.startswith("'") for each in scope.parameters)
    if is_generic or any("impl " in each for each in types):
        return scope.line(inputs, output, f"{call}.await", "async fn f")
    return scope.line(inputs, f"impl Future<Output = {output or '()'}> + Send", call)


def of_data(syntax: Syntax, path: str, item: Json) -> Iterator[str]:
    """Uses the fields of a struct or the variants of an enum. No line matches an enum, since it may gain variants."""
    kind, content = variant_of(item["inner"])
    syntax = syntax._replace(own_type=applied(path, content["generics"]))
    scope = Scope().widened(syntax, content["generics"])
    if kind == "struct":
        yield from of_fields(syntax, scope, path, item)
    for variant in map(syntax.paths.item, content.get("variants", [])):
        yield from of_fields(syntax, scope, f"{path}::{variant['name']}", variant)


def of_fields(syntax: Syntax, scope: Scope, path: str, item: Json) -> Iterator[str]:
    """Builds a value if a program can, which fails when a field is added. Otherwise it reads each public field."""
    shape, content = variant_of(variant_of(item["inner"])[1]["kind"])
    numbers = content["fields"] if isinstance(content, dict) else content or []
    has_private = None in numbers or (isinstance(content, dict) and content["has_stripped_fields"])
    fields = [syntax.paths.item(number) for number in numbers if number is not None]
    types = {field["name"]: type_of_field(syntax, path, field) for field in fields}
    if has_private or "non_exhaustive" in item["attrs"] or ANY in types.values():
        for name, each in types.items():
            body = f"match a {{ {path} {{ {name}: b, .. }} => b as *const _, _ => loop {{}} }}"
            read = f"&raw const a.{name}" if "struct" in item["inner"] else body
            yield scope.line([f"a: &{syntax.own_type}"], f"*const {each}", read)
        return
    names = ascii_lowercase[: len(types)] if shape == "tuple" else list(types)
    listed = ", ".join(names)
    value = path if content is None else f"{path}({listed})" if shape == "tuple" else f"{path} {{ {listed} }}"
    yield scope.line([f"{name}: {each}" for name, each in zip(names, types.values())], syntax.own_type, value)


def type_of_field(syntax: Syntax, path: str, field: Json) -> str:
    try:
        return syntax.type(field["inner"]["struct_field"])
    except Unnameable as error:
        print(f"The type of {path}.{field['name']} is not checked: {error} has no public path.", file=sys.stderr)
        return ANY


def of_impls(paths: Paths, impls: list[Json]) -> Iterator[str]:
    """Uses the methods and constants of a type, and demands its traits."""
    traits: dict[tuple[Scope, str], set[str]] = {}
    for impl in impls:
        if impl["blanket_impl"] or impl["is_negative"]:
            continue
        if impl["trait"] and impl["trait"]["path"].split("::")[-1] in IGNORED_TRAITS:
            continue
        members = [paths.item(number) for number in impl["items"]]
        try:
            own_type = Syntax(paths, elided="'own").type(impl["for"])
            syntax = Syntax(paths, own_type)
            scope = Scope(("'own",) if "'own" in own_type else ()).widened(syntax, impl["generics"])
            if impl["trait"]:
                traits.setdefault((scope, own_type), set()).add(bound_of(syntax, impl["trait"], members))
                continue
        except Unnameable:
            continue
        for member in members:
            kind, content = variant_of(member["inner"])
            path = f"<{own_type}>::{member['name']}" if "<" in own_type else f"{own_type}::{member['name']}"
            yield (of_function if kind == "function" else of_constant)(syntax, scope, path, content)
    for (scope, own_type), bounds in traits.items():
        yield scope.line([f"a: {own_type}"], f"impl {' + '.join(sorted(bounds))}", "a")


def bound_of(syntax: Syntax, trait: Json, members: list[Json]) -> str:
    """Returns a bound such as `FromStr<Err = Error>`."""
    types = {each["name"]: each["inner"]["assoc_type"]["type"] for each in members if "assoc_type" in each["inner"]}
    syntax = syntax._replace(elided=STATIC)
    return syntax.path(trait, [f"{name} = {syntax.type(each)}" for name, each in types.items()])


def of_trait(paths: Paths, path: str, trait: Json) -> Iterator[str]:
    """Uses each member, and implements the trait with only the methods and bounds that the release demanded."""
    syntax, scope = Syntax(paths), Scope((f"S: {path}",))
    required, types = [], {}
    for member in map(paths.item, trait["items"]):
        name, (kind, content) = member["name"], variant_of(member["inner"])
        if kind == "assoc_type":
            types[name] = syntax.bounds(content["bounds"]) or "Sized"
            required.append(f"type {name} = {name};")
            yield scope.line([f"a: S::{name}"], f"impl {types[name]}", "a")
            continue
        yield of_function(Syntax(paths, "S"), scope, f"<S as {path}>::{name}", content)
        if not content["has_body"]:
            required.append(stub(syntax, name, content))
    supertraits, body = syntax.bounds(trait["bounds"]), " ".join(required)
    if types:
        # Each associated type is a parameter, so the line fails if the trait demands more of it.
        own, parameters = f"S{angled(types)}", angled(f"{name}: {bounds}" for name, bounds in types.items())
        head = f"impl{parameters} {path} for {own} where Self: {supertraits}"
        yield f"item!(struct {own}({', '.join(types)}); {head} {{ {body} }});"
    else:
        yield f"item!(struct S; impl {path} for S {{ {body} }});"
    if supertraits:
        yield scope.line(["a: S"], f"impl {supertraits}", "a")
    if trait["is_dyn_compatible"]:
        yield Scope().line([f"a: &dyn {path}"], "", "")


def stub(syntax: Syntax, name: str, function: Json) -> str:
    signature = function["sig"]
    inputs = [f"{'self' if label == 'self' else '_'}: {syntax.type(each)}" for label, each in signature["inputs"]]
    output = syntax.type(signature["output"]) if signature["output"] else ""
    body = "async { loop {} }" if output.startswith("impl Future") else "loop {}"
    return Scope().widened(syntax, function["generics"]).function(inputs, output, body, f"fn {name}")
