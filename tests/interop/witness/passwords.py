"""The story of awkward passwords, which an application reads exactly unless the node refuses them:

    python3 -B tests/interop/witness/passwords.py WORK PROGRAM [ARGUMENT...]

The node must refuse exactly the pairs of extension and type that don't name one format. A *place* is a text with one
reference to a secret. Each place is published with the extensions of its format and every type. Then the secret runs
through a list of passwords and a seeded sample. PROGRAM reads the filled texts with the loaders of Spring Cloud
Alibaba, and passes JDBC URLs to the parsers of their drivers. The node may only refuse a password that can't reach the
application from that place.

Spring chooses its loader by the extension. For a data ID without one, the application's `file-extension` is taken to be
the type, and Spring has no loader for TOML and HTML. The environment is that of empty_node.py.
"""

import asyncio
import base64
import os
import random
import re
import sys
from functools import partial
from pathlib import Path
from typing import NamedTuple

import nodes
from checks import Checks, that
from empty_node import GROUP, start
from program import Program

# The types with which a secret is accepted, for each extension. `None` is a publication without a type.
ACCEPTED = {
    ".yaml": {"yaml", "text", None},
    ".yml": {"yaml", "text", None},
    ".YML": {"yaml", "text", None},
    ".properties": {"properties", "text", None},
    ".json": {"json", "text", None},
    ".xml": {"xml", "text", None},
    "": {"yaml", "properties", "json", "xml", "toml", "html"},
}
TYPES = ("text", "yaml", "json", "xml", "properties", "toml", "html", None)
EXTENSIONS = {"yaml": (".yaml", ".yml", ".YML"), "properties": (".properties",), "json": (".json",), "xml": (".xml",)}

USUAL = [
    *("Kx7 #q2Z", "0123", "yes", "null", "1e3", "p@ss:w/rd?", "a+b c", "100%", "%41", "a&b=c", "a,b)(c", "${HOME}"),
    *("C:\\new\\", "\\u0041", "it's \"so\"", "<&>", "&amp;", "a]]>b", "a]]", "]>", "a/*b*/c//d", "<!--a-->", "---"),
    *(" first", "last ", " ", "a\tb", "a\nb", "a\r\nb", "pässwörd", "密码", "😀", "\u3000a\u2028", "é]]>\r密"),
    "${nacre.value.other}",
]
PARTS = [*"\"'\\#:=;, \t\n\r[]{}()<>*&!|%+?/@$~07.-_aeé配😀\x01\x7f\x85\xa0\u2028\u3000\ufeff", " #", ": ", "]]>", "%2"]
RANDOM_PASSWORDS = 45
SEED = 210

# XML 1.0 has no form for most control characters. Spring also trims the text of an element, however it is written.
NOT_IN_ATTRIBUTE = r"[\x00-\x08\x0b\x0c\x0e-\x1f]"
NOT_IN_ELEMENT = NOT_IN_ATTRIBUTE + r"|\A[ \t\r\n]|[ \t\r\n]\Z"


class Place(NamedTuple):
    name: str
    format: str
    # `§` stands for the reference.
    text: str
    # The only property that the application gets, and its value, in which `§` stands for the password.
    key: str = "db.password"
    value: str = "§"
    filter: str = ""
    # This pattern finds the passwords that the node may refuse.
    unfit: str = "(?!)"


def xml_places(name, declaration):
    element = declaration + "<db>\n  <password>{}</password>\n</db>\n"
    return [
        Place(f"{name}_text", "xml", element.format("§"), unfit=NOT_IN_ELEMENT),
        Place(f"{name}_cdata", "xml", element.format("<![CDATA[§]]>"), unfit=NOT_IN_ELEMENT),
        Place(f"{name}_in_cdata", "xml", element.format("<![CDATA[<&§>]]>"), value="<&§>", unfit=NOT_IN_ATTRIBUTE),
        Place(f"{name}_attribute", "xml", declaration + '<db password="§"/>', unfit=NOT_IN_ATTRIBUTE),
    ]


def url_places(name, driver, url):
    escaped = {"properties": url.replace(":", "\\:"), "json": url.replace("/", "\\/"), "xml": url.replace("&", "&amp;")}
    texts = [
        ("yaml", "yaml", f'db:\n  {driver}: "{url}"\n'),
        ("properties", "properties", f"db.{driver}={url}\n"),
        ("escaped_properties", "properties", f"db.{driver}={escaped['properties']}\n"),
        ("json", "json", f'{{"db": {{"{driver}": "{escaped["json"]}"}}}}'),
        ("xml_text", "xml", f"<db><{driver}>{escaped['xml']}</{driver}></db>"),
        ("xml_cdata", "xml", f"<db><{driver}><![CDATA[{url}]]></{driver}></db>"),
    ]
    return [Place(f"{name}_in_{where}", kind, text, f"db.{driver}", filter="|url") for where, kind, text in texts]


COMMENTED_JSON = """// The 12" disk of http://db/* has ${nacre.value.missing}.
{"db": /* "password": "old", // */ {
  "password": /**/ "/*§*/ //" // It isn't "old".
}} // This line has no end."""
PLACES = [
    Place("yaml", "yaml", 'db:\n  password: "§" # This is a comment.\n'),
    Place("yaml_in_braces", "yaml", 'db: {password: "<§>"}', value="<§>"),
    Place("properties", "properties", "db.password=§\n"),
    Place("properties_with_a_blank", "properties", "db.password §"),
    Place("json", "json", '{"db": {"password": "§"}}'),
    Place("json_with_comments", "json", COMMENTED_JSON, value="/*§*/ //"),
    *xml_places("xml", ""),
    *xml_places("xml_utf_8", '<?xml version="1.0" encoding="utf-8"?>\n'),
    *xml_places("xml_latin_1", '<?xml version="1.0" encoding="ISO-8859-1"?>\n'),
    *xml_places("xml_gbk", "<?xml version='1.0' encoding='GBK'?>\n"),
    Place("xml_indented_text", "xml", "<db><password>\n  §\n</password></db>", unfit=NOT_IN_ELEMENT),
    Place("xml_indented_cdata", "xml", "<db><password>\n  <![CDATA[§]]>\n</password></db>", unfit=NOT_IN_ELEMENT),
    Place("xml_single_quotes", "xml", "<db password='§'/>", unfit=NOT_IN_ATTRIBUTE),
    *url_places("mysql_query", "mysql", "jdbc:mysql://db:3306/shop?user=shop&password=§&useSSL=true"),
    *url_places("postgresql_query", "postgresql", "jdbc:postgresql://db:5432/shop?user=shop&password=§"),
    Place("mysql_user_info", "yaml", 'db.mysql: "jdbc:mysql://shop:§@db/shop"', "db.mysql", filter="|url"),
    Place("mysql_host", "yaml", 'db.mysql: "jdbc:mysql://(host=db,password=§)/shop"', "db.mysql", filter="|url"),
    Place("raw_in_a_url", "yaml", 'db.url: "odbc://db;password=§"', "db.url", "odbc://db;password=§", "|raw"),
]


def passwords():
    generator = random.Random(SEED)
    return USUAL + ["".join(generator.choices(PARTS, k=generator.randint(2, 8))) for _ in range(RANDOM_PASSWORDS)]


def is_accepted(request, *arguments, **parameters):
    """Sends a request. Every failure other than a refusal with status 400 is raised."""
    try:
        request(*arguments, **parameters)
    except nodes.Failure as error:
        that(": 400 " in str(error), str(error))
        return False
    return True


def publish(node, data_id, kind, text):
    """Returns whether the node has accepted the text."""
    typed = {"type": kind} if kind else {}
    return is_accepted(node.call, "POST", "cs/configs", dataId=data_id, group=GROUP, content=text, **typed)


def source(place, name, filter):
    return place.text.replace("§", f"${{nacre.value.{name}{filter}}}")


def publish_pairs(node, place):
    """Publishes a place with each pair that fits its text. Returns the data IDs of the accepted ones."""
    pairs = [(extension, kind) for extension in EXTENSIONS[place.format] for kind in TYPES]
    pairs.append(("", place.format))
    # `|raw` asks for no escapes in a text without a format, so the node promises nothing there.
    if place.filter != "|raw":
        pairs += [("", "text"), ("", None)]
    accepted = []
    for extension, kind in pairs:
        data_id = f"{place.name}-{kind}{extension}"
        if publish(node, data_id, kind, source(place, place.name, place.filter)):
            accepted.append(data_id)
        else:
            that(kind not in ACCEPTED[extension], f"{data_id} is refused")
    return accepted


async def is_read_exactly(node, loaders, place):
    node.set_value(place.name, "first", secret=True)
    accepted = publish_pairs(node, place)
    faults = []
    taken = 0
    for password in passwords():
        if not is_accepted(node.set_value, place.name, password):
            if not re.search(place.unfit, password):
                faults.append(f"{password!r} is refused")
            continue
        taken += 1
        # To save time, the pairs take turns in reading the random passwords.
        for data_id in accepted if password in USUAL else [accepted[taken % len(accepted)]]:
            text = node.call("GET", "cs/configs", dataId=data_id, group=GROUP)
            sample = {"dataId": data_id, "fileExtension": None if "." in data_id else place.format, "text": text}
            got = (await loaders.send("", "load", sample))["result"]
            if got != {place.key: place.value.replace("§", password)}:
                faults.append(f"{password!r} in {data_id} gives {text!r}, which is read as {got!r}")
                break
    that(not faults, f"{len(faults)} passwords fail: {'; '.join(faults[:3])}")
    that(taken > len(passwords()) / 2, f"only {taken} passwords are accepted")


def only_pairs_with_one_format_are_accepted(node):
    # Each text is valid for its type, so that a refusal can't be one of its syntax.
    texts = {"json": '{"a": "§"}', "xml": "<a>§</a>", "toml": 'a = "§"', "yaml": 'a: "§"'}
    formats = {extension: format for format, extensions in EXTENSIONS.items() for extension in extensions}
    for extension, expected in ACCEPTED.items():
        accepted = set()
        for kind in TYPES:
            text = texts.get(formats.get(extension) if kind in ("text", None) else kind, "a=§")
            if publish(node, f"pair-{kind}{extension}", kind, text.replace("§", "${nacre.value.secret}")):
                accepted.add(kind)
        that(accepted == expected, f"the extension {extension!r} is accepted with the types {accepted}")


def a_text_without_a_format_needs_raw(node):
    that(not publish(node, "no-format", "text", "${nacre.value.secret}"), "it is accepted without |raw")
    that(publish(node, "no-format", "text", "${nacre.value.secret|raw}"), "it is refused with |raw")


def a_url_needs_a_filter(node):
    for place in PLACES:
        if place.filter:
            data_id = f"unfiltered-{place.name}.{place.format}"
            that(not publish(node, data_id, place.format, source(place, "secret", "")), f"{data_id} is accepted")


async def tell(work, command):
    checks = Checks()
    properties = f"nacre.secrets.key={base64.b64encode(os.urandom(32)).decode()}\n"
    node = nodes.Node(work / "node", *nodes.free_ports(1), properties)
    # The logs in WORK are shown after a failure.
    node.log = work / "node.log"
    loaders = Program()
    await loaders.start(command)
    await start(node)
    node.set_value("secret", "first", secret=True)
    for check in (only_pairs_with_one_format_are_accepted, a_text_without_a_format_needs_raw, a_url_needs_a_filter):
        checks.check(check.__name__, partial(check, node))
    for place in PLACES:
        await checks.wait_for(f"{place.name}_is_read_exactly", is_read_exactly(node, loaders, place))
    node.kill()
    await loaders.end()
    checks.totals()
    return 1 if checks.failed else 0


if __name__ == "__main__":
    sys.exit(asyncio.run(tell(Path(sys.argv[1]), sys.argv[2:])))
