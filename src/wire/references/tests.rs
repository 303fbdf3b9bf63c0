//! Tests the filling of texts. The whole of each filled text is read by a library of its language.

use std::collections::BTreeMap;

use serde_json::Value;

use super::*;
use crate::model::configuration::reference::Hazard;

const REFERENCE: &str = "${nacre.value.x}";

/// Fills `source`, in which `@` stands for the reference to `x`.
fn filled(language: Kind, source: &str, value: Filling<'_>) -> Result<String, Flaw> {
    let source = source.replace('@', REFERENCE);
    let template = read(language, ENCODINGS, &source)?;
    let text = fill(&template, &source, &|name| if name == "x" { value } else { Filling::Missing })?;
    verify(language, &template, &source, &text).map(|()| text)
}

/// Returns the keys of a document with the values as their parser prints them.
fn parsed(language: Kind, text: &str) -> BTreeMap<String, String> {
    use yaml_rust2::Yaml;
    match language {
        Kind::Yaml => {
            let [Yaml::Hash(all)] = &yaml_rust2::YamlLoader::load_from_str(text).unwrap()[..] else {
                panic!("{text:?}")
            };
            let print = |value: &Yaml| match value {
                Yaml::String(text) => text.clone(),
                Yaml::Integer(number) => number.to_string(),
                Yaml::Real(_) => format!("{:?}", value.as_f64().unwrap()),
                Yaml::Boolean(flag) => flag.to_string(),
                other => panic!("{other:?} in {text:?}"),
            };
            all.iter().map(|(key, value)| (print(key), print(value))).collect()
        }
        Kind::Json => {
            let all: BTreeMap<String, Value> = serde_json::from_str(text).unwrap();
            all.into_iter()
                .map(|(key, value)| (key, value.as_str().map_or_else(|| value.to_string(), Into::into)))
                .collect()
        }
        Kind::Toml => {
            let print = |value: &toml::Spanned<toml::de::DeValue<'_>>| {
                value.get_ref().as_str().unwrap_or_else(|| &text[value.span()]).to_owned()
            };
            let all = toml::de::DeTable::parse(text).unwrap().into_inner();
            all.iter().map(|(key, value)| (key.get_ref().to_string(), print(value))).collect()
        }
        Kind::Xml => {
            let document = roxmltree::Document::parse(text).unwrap();
            let content =
                |node: roxmltree::Node<'_, '_>| node.attribute("v").or(node.text()).unwrap_or_default().to_owned();
            document.root_element().children().map(|node| (node.tag_name().name().to_owned(), content(node))).collect()
        }
        Kind::Properties | Kind::Text | Kind::Html => panic!("no parser for {language:?}"),
    }
}

/// A language, a source with the keys `a` and `z`, the value that `a` must get, and whether every text must fit.
const PLACES: &[(Kind, &str, &str, bool)] = &[
    (Kind::Yaml, "a: \"@\" # @\nz: end", "@", true),
    (Kind::Yaml, "a: \"p\\t\n  @\n  @q\"\r\nz: end", "p\t @ @q", false),
    (Kind::Yaml, "a: '@'\nz: end", "@", false),
    (Kind::Yaml, "a: @\nz: end", "@", false),
    (Kind::Yaml, "a: p@q\nz: end", "p@q", false),
    (Kind::Yaml, "a: p\n  @\nz: end", "p @", false),
    (Kind::Yaml, "{a: @, z: end}", "@", false),
    (Kind::Yaml, "a: |-\n  @\nz: end", "@", false),
    (Kind::Yaml, "a: >\n  p\n  @\nz: end", "p @\n", false),
    (Kind::Json, r#"{"a": "\"@/@", "z": "end"}"#, "\"@/@", true),
    (Kind::Json, r#"{"a": @, "z": "end"}"#, "@", false),
    (Kind::Toml, "a = \"@\" # @\nz = 'end'", "@", true),
    (Kind::Toml, "a = \"\"\"\n@\"\"\"\nz = 'end'", "@", true),
    (Kind::Toml, "a = '@'\nz = 'end'", "@", false),
    (Kind::Toml, "a = '''@'''\nz = 'end'", "@", false),
    (Kind::Toml, "a = @\nz = 'end'", "@", false),
    (Kind::Xml, "<r><a>&lt;@</a><z>end</z></r><!-- @ -->", "<@", true),
    (Kind::Xml, "<r><a v='@'/><z>end</z></r>", "@", true),
    (Kind::Xml, "<r><a><![CDATA[]@]]></a><z>end</z></r>", "]@", true),
    (Kind::Xml, "<r><a>]]<![CDATA[@]>@]]>></a><z>end</z></r>", "]]@]>@>", true),
    (Kind::Xml, "<?xml version='1.0' encoding='GBK'?><r><a><![CDATA[é@]]></a><z>end</z></r>", "é@", true),
    (Kind::Properties, "# @\na=@\nz=end", "@", true),
    (Kind::Properties, "a @\r\nz:end", "@", true),
    (Kind::Properties, "a = p,\\\n    @@\nz=end", "p,@@", true),
];

const PARTS: &[&str] = &[
    "\"",
    "'",
    "\\",
    "#",
    " #",
    ": ",
    ":",
    "=",
    " ",
    "\t",
    "\n",
    "\r",
    "\r\n",
    "\nz: hacked",
    "---",
    "- ",
    ",",
    "[",
    "]",
    "{",
    "}",
    "]]>",
    "<",
    ">",
    "&",
    "&amp;",
    "*",
    "!",
    "|",
    "%",
    "`",
    "?",
    "~",
    "0",
    "1",
    "7",
    ".",
    "-",
    "e",
    "_",
    "0x",
    "true",
    "yes",
    "null",
    "a",
    "n",
    "u0041",
    "é",
    "配",
    "😀",
    "\u{85}",
    "\u{a0}",
    "\u{2028}",
    "\u{feff}",
    "\u{7f}",
    "\u{c}",
    "\0",
    "'''",
    "\"\"\"",
    REFERENCE,
];

#[test]
fn the_parser_gets_exactly_the_value_or_the_text_is_not_filled() {
    let mut random = fastrand::Rng::with_seed(183);
    // A test with a whole node covers properties.
    for &(language, source, expected, takes_all) in PLACES.iter().filter(|(language, ..)| *language != Kind::Properties)
    {
        let mut taken = 0;
        for _ in 0..1_500 {
            let value: String = (0..random.usize(0..5)).map(|_| *random.choice(PARTS).unwrap()).collect();
            let Ok(text) = filled(language, source, Filling::Plain(&value)) else {
                let is_no_xml = language == Kind::Xml && value.contains(['\0', '\u{c}']);
                assert!(!takes_all || is_no_xml, "{value:?} in {source:?}");
                continue;
            };
            let wanted = [("a".to_owned(), expected.replace('@', &value)), ("z".to_owned(), "end".to_owned())];
            assert_eq!(parsed(language, &text), wanted.into(), "{value:?} in {source:?} gives {text:?}");
            taken += 1;
        }
        assert!(taken > 5, "{source:?} has taken {taken} values");
    }
}

#[test]
fn unquoted_yaml_takes_what_prints_back_unchanged() {
    let takes = |value| filled(Kind::Yaml, "a: @", Filling::Plain(value)).is_ok();
    for value in ["3306", "-1", "0", "0.5", "true", "10.0.0.1:3306", "1.2.3", "30s", "a b", "http://a/b?c=d#e", "配置"]
    {
        assert!(takes(value), "{value}");
    }
    let changed = "0123 08 1_000 +1 -0 1.10 1e3 .5 0x1F 0o7 12:30 .inf 2027-01-07 yes Off True y ~ null << *a &a !a a:";
    for value in changed.split(' ').chain(["", " a", "a #b", "a: b", "99999999999999999999"]) {
        assert!(!takes(value), "{value}");
    }
}

#[test]
fn a_secret_only_stands_where_every_text_fits() {
    for &(language, source, _, takes_all) in PLACES.iter().filter(|(_, source, ..)| !source.contains("p\\t")) {
        let outcome = filled(language, source, Filling::Secret(Some("1")));
        assert_eq!(outcome.is_ok(), takes_all, "{source:?}");
        assert!(outcome.err().is_none_or(|flaw| flaw.to_string().contains("needs double quotes")));
    }
    assert_eq!(filled(Kind::Text, "@", Filling::Secret(None)), Err(Flaw::Locked(vec!["x".into()])));
}

#[test]
fn a_value_goes_into_other_texts_as_it_is_and_is_not_searched() {
    assert_eq!(
        filled(Kind::Html, "\u{feff}# @ ${a}", Filling::Plain("<${nacre.value.y}")).unwrap(),
        "\u{feff}# <${nacre.value.y} ${a}"
    );
    assert_eq!(filled(Kind::Yaml, "a: |\n  @\n", Filling::Plain("1\n2")).unwrap(), "a: |\n  1\n  2\n");
    assert_eq!(filled(Kind::Properties, "u.@=@", Filling::Plain("a:b")).unwrap(), r"u.a\u003Ab=a:b");
}

#[test]
fn one_long_line_can_have_many_references() {
    let source = format!("a: |\n  {}", "@".repeat(100_000));
    assert_eq!(filled(Kind::Yaml, &source, Filling::Plain("1")).unwrap(), source.replace('@', "1"));
}

#[test]
fn a_reference_in_a_comment_needs_no_value() {
    for (language, source) in
        [(Kind::Yaml, "a: 1 # @"), (Kind::Properties, " ! @\na=1"), (Kind::Xml, "<a><!-- @ --></a>")]
    {
        assert_eq!(filled(language, source, Filling::Missing).unwrap(), source.replace('@', REFERENCE));
    }
}

#[test]
fn each_flaw_names_its_cause() {
    let large = "a".repeat(64 << 10);
    for (language, source, value, said) in [
        (Kind::Text, "${nacre.value.b} @ ${nacre.value.a}", "1", "the values a, b are missing"),
        (Kind::Yaml, "a: 1\nb: ${nacre.value.x:80}", "1", "line 2: write a reference as"),
        (Kind::Text, "${nacre.value.}", "1", "line 1: write a reference as"),
        (Kind::Xml, "<a>\n<@/></a>", "b", "line 2: a reference can't stand here"),
        (Kind::Yaml, "a: 1\nb: \"@", "1", "line 2: "),
        (Kind::Json, "{\"a\": \"@\",}", "1", "needs a valid syntax"),
        (Kind::Yaml, "a: 1\n@: 2", "a", "needs a valid syntax"),
        (Kind::Yaml, "a: ${nacre.value.y}\nb: @", "0123", "line 2: the value x can't stand here"),
        (Kind::Text, "@", " ", "would be blank"),
        (Kind::Text, &"@".repeat(129), &large, "more than 8388608 bytes"),
    ] {
        let flaw = filled(language, source, Filling::Plain(value)).unwrap_err().to_string();
        assert!(flaw.contains(said), "{source}: {flaw}");
    }
}

#[test]
fn the_syntax_check_takes_references_wherever_values_can_stand() {
    for (language, source, ..) in PLACES {
        assert_eq!(syntax::check(*language, &source.replace('@', REFERENCE)), None, "{source}");
    }
}

/// Returns what a user is told about `source`, in which `@` stands for a secret with this text.
fn told(language: Kind, source: &str, secret: &str) -> Result<(), Flaw> {
    let source = source.replace('@', REFERENCE);
    let (template, value) = (read(language, ENCODINGS, &source)?, |_: &str| Filling::Secret(Some(secret)));
    trial::with_stand_ins(language, &template, &source, &value)?;
    trial::with_secrets(language, &template, &source, &value).map(drop)
}

#[test]
fn a_secret_is_no_key_and_a_flaw_of_its_own_only_names_it() {
    for (language, source) in [
        (Kind::Yaml, "a: 1\n\"x@\": 1"),
        (Kind::Yaml, "a: &b \"@\"\n*b : 1"),
        (Kind::Yaml, "a:\n  {\"@\", b}"),
        (Kind::Yaml, "a: 1\n? \"@\""),
        (Kind::Json, "{\"a\": \"@\",\n\"@\" : 1}"),
        (Kind::Toml, "a = \"@\"\n[b.\"@\"]"),
        (Kind::Toml, "a = \"@\"\nb = { \"@\" = 1 }"),
        (Kind::Properties, "a=@\nb.@=1"),
    ] {
        assert_eq!(told(language, source, "4711"), Err(Flaw::SecretKey(2)), "{source}");
    }
    assert_eq!(told(Kind::Yaml, "a: &b [\"@\"]\nc: {d: *b, e: \"@\"}", "4711"), Ok(()));
    assert_eq!(told(Kind::Xml, "<a>\n@</a>", "\u{1}"), Err(Flaw::Secrets(vec!["x".into()])));
}

#[test]
fn what_a_user_is_told_does_not_depend_on_a_secret() {
    let secrets =
        ["4711", "b", "true", "tiger", "u0041", "]", "a]]", "\nb\n", " \"'\\ #: ", "<&>", "密码😀", &"x".repeat(1_000)];
    let languages = [
        (Kind::Yaml, ["", ""], "\"@\"|\"b\"|\"4711\"|b|: |: 1\n|\n|  |- |? |&c |*c |!!int |[|]|{|}|, |\"|@|\\|<<"),
        (Kind::Json, ["{", "}"], "\"@\"|\"b\"|:|:1|,|[|]|\"|@|\\|\n"),
        (Kind::Toml, ["", ""], "\"@\"|\"4711\"|b|=|=1\n|\n|.|[|]|{|}|,|\"\"\"|@|\\"),
        (Kind::Xml, ["<a>", "</a>"], "@|]|>|&|;|\r|\n|<b c=\"|\"/>|<![CDATA[|]]>|<b>"),
        (Kind::Properties, ["", ""], "@|a=|b|=| |\\|\\u00|\n|#"),
    ];
    let mut random = fastrand::Rng::with_seed(208);
    for (language, [start, end], pieces) in languages {
        let (pieces, mut accepted) = (Vec::from_iter(pieces.split('|')), 0);
        for _ in 0..4_000 {
            let middle: String = (0..random.usize(1..8)).map(|_| pieces[random.usize(..pieces.len())]).collect();
            let source = format!("{start}{middle}{end}");
            let first = told(language, &source, secrets[0]);
            accepted += usize::from(first.is_ok() && source.contains('@'));
            for secret in secrets.iter().filter(|_| source.contains('@')) {
                assert_eq!(told(language, &source, secret), first, "{source:?} with {secret:?}");
            }
        }
        assert!(accepted > 0, "{language:?}");
    }
}

#[test]
fn xml_keeps_a_value_in_one_piece_and_in_its_charset() {
    let latin = "<?xml version='1.0' encoding='ISO-8859-1'?>";
    for (start, source, value, text) in [
        ("", "<a><![CDATA[&@&]]></a>", "]>é", "<a><![CDATA[&]>é&]]></a>"),
        ("", "<a><![CDATA[@]]></a>", "", "<a><![CDATA[]]></a>"),
        ("", "<a><![CDATA[&@>]]></a>", "]]", "<a>&amp;&#93;&#93;&gt;</a>"),
        ("", "<a><![CDATA[p@]]></a>", "\r", "<a>p&#13;</a>"),
        (latin, "<a b='@'>@</a>", "é😀", "<a b='&#233;&#128512;'>&#233;&#128512;</a>"),
        (latin, "<a><![CDATA[&@]]></a>", "é", "<a>&amp;&#233;</a>"),
        ("<?xml version='1.0' encoding='utf-8'?>", "<a>@</a>", "é", "<a>é</a>"),
    ] {
        let filled = filled(Kind::Xml, &format!("{start}{source}"), Filling::Secret(Some(value))).unwrap();
        assert_eq!(filled, format!("{start}{text}"));
    }
}

#[test]
fn only_level_7_has_encodings_and_comments_in_json() {
    let commented = "{ // \"@\r \"a\": /* \" 配 @ */ \"/*@//\" } // @";
    let expected = commented.replace("/*@", "/*\\\"").replace('@', REFERENCE);
    assert_eq!(filled(Kind::Json, commented, Filling::Secret(Some("\""))).unwrap(), expected);
    assert_eq!(told(Kind::Json, "{\"@\" /**/\n: 1}", "a"), Err(Flaw::SecretKey(1)));
    assert!(filled(Kind::Json, "[\"@\"] /* open", Filling::Plain("1")).is_err());
    let encoded = "${nacre.value.x|url} ${nacre.value.x|raw}";
    assert_eq!(filled(Kind::Text, encoded, Filling::Plain("a-~ +%é")).unwrap(), "a-~%20%2B%25%C3%A9 a-~ +%é");

    let old = format!("[1] // {REFERENCE}");
    assert_eq!([Kind::Json, Kind::Text].map(|language| level(language, &old)), [Some(ENCODINGS), Some(VALUES)]);
    assert_eq!([encoded, "[1] // none"].map(|source| level(Kind::Json, source)), [Some(ENCODINGS), None]);
    assert_eq!(fill(&read(Kind::Json, VALUES, &old).unwrap(), &old, &|_| Filling::Plain("2")).unwrap(), "[1] // 2");
    assert_eq!(read(Kind::Text, VALUES, encoded).unwrap_err(), Flaw::Malformed(1));
}

#[test]
fn each_hazard_is_found_and_no_other() {
    let value = |name: &str| match name {
        "x" => Filling::Secret(Some("s ")),
        "y" => Filling::Plain("a://b"),
        _ => Filling::Plain(""),
    };
    let url = |line| Some(Hazard::Url(line, "x".into()));
    for (data_id, kind, source, expected) in [
        ("a.YML", Kind::Json, "\"@\"", Some(Hazard::Languages { kind: Kind::Json, extension: Kind::Yaml })),
        ("a.yaml", Kind::Text, "a: \"@\"", None),
        ("com.shop", Kind::Yaml, "a: \"@\"", None),
        ("a", Kind::Text, "@", Some(Hazard::NoLanguage("x".into()))),
        ("a", Kind::Text, "${nacre.value.x|raw} ${nacre.value.y}", None),
        ("a", Kind::Properties, "a=@", None),
        ("a.conf", Kind::Text, "a://b\n@", None),
        ("a.conf", Kind::Text, "@\n\na://b?@", url(3)),
        ("a.properties", Kind::Text, "a=b://c\nd=e\\://\\\n  @", url(3)),
        ("a.json", Kind::Text, "[\"a:\\/\\/@\"]", url(1)),
        ("a.json", Kind::Text, "[\"a://b\",\"@\",\"a://b @\",\"@a://\"]", None),
        ("a.yaml", Kind::Text, "a: \"${nacre.value.y}/@\"", url(1)),
        ("a.yaml", Kind::Text, "a: \"b://${nacre.value.y}${nacre.value.x|url}${nacre.value.x|raw}\"", None),
        ("a.xml", Kind::Text, "<a>\n p@${nacre.value.z}\n</a>", Some(Hazard::Trimmed("x".into()))),
        ("a.xml", Kind::Text, "<a b='@'>@p</a>", None),
    ] {
        let source = source.replace('@', REFERENCE);
        let template = read(syntax::language(kind, data_id), ENCODINGS, &source).unwrap();
        assert_eq!(
            hazards::of_references(kind, data_id, &template, &source, &value),
            Vec::from_iter(expected),
            "{source}"
        );
    }
}

#[test]
fn a_check_finds_what_no_value_can_mend() {
    for (data_id, source, said) in [
        ("a.yaml", "a: 1\nb: ${nacre.values.x}", "line 2: this is nearly a reference"),
        ("a.yaml", "a: \"${nacre.secrets.x}", "line 1: this is nearly a reference"),
        ("a.json", "[\"${ nacre.value.x}\"]", "nearly a reference"),
        ("a", "${nacre.secret.x}", "nearly a reference"),
        ("a", "${nacre.value.x }", "write a reference as"),
        ("a", "${nacre.value.x|URL}", "only |url or |raw"),
        ("a.json", "[\"@\",]", "needs a valid syntax"),
        ("a.yaml", "a: \"\\@\"", "the value x can't stand here"),
        ("a.yaml", "a: ${nacre.secretary} ${nacre.port} ${nacre.value} # ${nacre.secret.x}", ""),
        ("a.json", "[\"@\"] // ${nacre.values.x}", ""),
    ] {
        let found = check(Kind::Text, data_id, &source.replace('@', REFERENCE)).map(|flaw| flaw.to_string());
        assert!(
            found.as_ref().map_or(said.is_empty(), |found| !said.is_empty() && found.contains(said)),
            "{source}: {found:?}"
        );
    }
}
