"""Finds the paths by which a program outside of the crate can name an item."""

from collections.abc import Iterator

from rustdoc import Json, variant_of

PRELUDE = {"AsRef", "Box", "Clone", "Copy", "Default", "Drop", "Eq", "Fn", "FnMut", "FnOnce", "From", "Future", "Into"}
PRELUDE |= {"FromIterator", "IntoIterator", "Iterator", "Option", "Ord", "PartialEq", "PartialOrd", "Send", "Sized"}
PRELUDE |= {"String", "Sync", "TryFrom", "Vec"}
# Rustdoc knows where another crate defines an item, which is often a private module. This table gives the module that
# exports the items below such a place. The longest match counts. Without one, the root of the crate exports the item,
# or a top-level module in the case of the standard library.
EXPORTED_BY = {
    "clap_builder": "clap",
    "core::sync::atomic": "std::sync::atomic",
    "http": "hyper::http",
    "http_body": "hyper::body",
    "hyper::body": "hyper::body",
    "jiff::civil": "jiff::civil",
    "jiff::tz": "jiff::tz",
    "rustls": "tokio_rustls::rustls",
    "rustls::crypto": "tokio_rustls::rustls::crypto",
    "rustls::crypto::signer": "tokio_rustls::rustls::sign",
    "rustls_pki_types": "tokio_rustls::rustls::pki_types",
    "serde_core": "serde",
    "serde_core::de": "serde::de",
    "serde_json::raw": "serde_json::value",
    "tokio::io": "tokio::io",
    "tokio::net": "tokio::net",
    "tokio::runtime": "tokio::runtime",
    "tokio::sync": "tokio::sync",
    "tokio::sync::mpsc": "tokio::sync::mpsc",
    "tokio::sync::oneshot": "tokio::sync::oneshot",
    "tokio::sync::watch": "tokio::sync::watch",
    "tokio::runtime::task": "tokio::task",
    "tokio::task": "tokio::task",
    "tokio::time": "tokio::time",
    "tokio_rustls::server": "tokio_rustls::server",
    "tonic::codec": "tonic::codec",
}


class Unnameable(Exception):
    """A signature contains a type or a trait that has no public path."""


class Paths:
    """This holds the public paths of the items of one release, without the leading `nacre::`."""

    def __init__(self, crate: Json, earlier: list[str]) -> None:
        self.crate = crate
        self.of_item: dict[int, list[str]] = {}
        for path, number in sorted(set(self.below(crate["root"], ""))):
            self.of_item.setdefault(number, []).append(path)
        # A moved type is called by its oldest path, so that the lines which mention it stay the same and are left out.
        rank = {path: position for position, path in enumerate(earlier)}
        for paths in self.of_item.values():
            paths.sort(key=lambda path: (rank.get(path, len(rank)), len(path)))

    def item(self, number: int) -> Json:
        return self.crate["index"].get(str(number))

    def below(self, module: int, prefix: str) -> Iterator[tuple[str, int]]:
        for number in self.item(module)["inner"]["module"]["items"]:
            kind, content = variant_of(self.item(number)["inner"])
            if kind == "use" and content["is_glob"]:
                yield from self.below(content["id"], prefix)
                continue
            name, target = (content["name"], content["id"]) if kind == "use" else (self.item(number)["name"], number)
            yield prefix + name, target
            if self.item(target) and "module" in self.item(target)["inner"]:
                yield from self.below(target, f"{prefix}{name}::")

    def name(self, number: int) -> str:
        """Returns the path by which signatures name a type or a trait of any crate."""
        summary = self.crate["paths"].get(str(number))
        if summary and summary["crate_id"] != 0:
            return foreign(summary["path"])
        if number not in self.of_item:
            raise Unnameable("::".join(summary["path"]) if summary else "a private item")
        return self.of_item[number][0]


def foreign(defined: list[str]) -> str:
    *modules, name = defined
    for length in range(len(modules), 0, -1):
        if module := EXPORTED_BY.get("::".join(modules[:length])):
            return f"{module}::{name}"
    if modules[0] not in ("alloc", "core", "std"):
        return f"{modules[0]}::{name}"
    return name if name in PRELUDE or modules[1] == "result" else f"std::{modules[1]}::{name}"
