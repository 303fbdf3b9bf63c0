use std::borrow::Cow;

use super::*;

const FORM: &str = "application/x-www-form-urlencoded";

fn query(text: &str) -> Params<'_> {
    Params::of_query(Some(text))
}

fn read<'a>(method: &str, query: &'a str, content_type: &str, body: &'a [u8]) -> Params<'a> {
    let method = Method::from_bytes(method.as_bytes()).unwrap();
    Params::read(&method, Some(query), Some(&HeaderValue::from_str(content_type).unwrap()), body).unwrap()
}

fn pairs<'s>(params: &'s Params<'_>) -> Vec<(&'s str, &'s str)> {
    params.iter().collect()
}

#[test]
fn queries() {
    type Expected = &'static [(&'static str, &'static str)];
    let cases: [(&str, Expected); 18] = [
        ("", &[]),
        ("a=1", &[("a", "1")]),
        ("?", &[("?", "")]),
        ("&namespaceId=x", &[("namespaceId", "x")]),
        ("a=1&", &[("a", "1")]),
        ("&&a=1&&b=2&&", &[("a", "1"), ("b", "2")]),
        ("clusters=&weight=", &[("clusters", ""), ("weight", "")]),
        ("a", &[("a", "")]),
        ("a&b=2", &[("a", ""), ("b", "2")]),
        ("=1&a=2", &[("a", "2")]),
        ("a=b=c", &[("a", "b=c")]),
        ("serviceName=G@@s:1.0:", &[("serviceName", "G@@s:1.0:")]),
        ("serviceName=G%40%40s", &[("serviceName", "G@@s")]),
        ("a=x+y%20z%2Bw", &[("a", "x y z+w")]),
        ("a=%zz&b=1&c=%4&d=%", &[("b", "1")]),
        ("%61+b=1&%6=2", &[("a b", "1")]),
        ("a=%E4%BD%A0&b=\u{4f60}&c=%FF", &[("a", "\u{4f60}"), ("b", "\u{4f60}"), ("c", "\u{fffd}")]),
        ("beat={\"ip\":\"1\"}", &[("beat", "{\"ip\":\"1\"}")]),
    ];
    for (text, expected) in cases {
        assert_eq!(pairs(&query(text)), expected, "{text}");
    }
    assert_eq!(pairs(&Params::of_query(None)), []);
}

#[test]
fn the_first_counts_and_case_counts() {
    let params = query("a=1&A=2&a=3");
    assert_eq!((params.get("a"), params.get("A"), params.get("b")), (Some("1"), Some("2"), None));
    // A parameter with an invalid escape is ignored, so the second value counts.
    assert_eq!(query("a=%&a=3").get("a"), Some("3"));
    assert_eq!(read("PUT", "a=1", FORM, b"a=2&b=3").get("a"), Some("1"));
    assert_eq!(read("PUT", "a=", FORM, b"a=2").get("a"), Some(""));
}

#[test]
fn where_parameters_come_from() {
    let form: &[u8] = b"b=2";
    let json = "application/json";
    let multi = "multipart/form-data; boundary=XX";
    let parts: &[u8] = b"--XX\r\nContent-Disposition: form-data; name=\"b\"\r\n\r\n2\r\n--XX--\r\n";
    let cases = [
        ("GET", FORM, form, None),
        ("HEAD", FORM, form, None),
        ("PUT", FORM, form, Some("2")),
        ("PATCH", FORM, form, Some("2")),
        ("DELETE", FORM, form, Some("2")),
        ("POST", FORM, form, Some("2")),
        ("POST", "application/x-www-form-urlencoded;charset=UTF-8", form, Some("2")),
        ("POST", "Application/X-WWW-form-urlencoded ; charset=\"utf-8\"", form, Some("2")),
        ("POST", "application/x-www-form-urlencodedx", form, None),
        ("POST", "text/plain", form, None),
        ("POST", json, b"{\"b\":2}", None),
        ("PUT", json, form, None),
        ("POST", multi, parts, Some("2")),
        ("PUT", multi, parts, None),
    ];
    for (method, content_type, body, expected) in cases {
        let params = read(method, "a=1", content_type, body);
        assert_eq!((params.get("a"), params.get("b")), (Some("1"), expected), "{method} {content_type}");
    }
    assert_eq!(Params::read(&Method::POST, None, None, form).unwrap().get("b"), None);
    assert_eq!(read("DELETE", "", FORM, b"").get("b"), None);
}

#[test]
fn forms_of_clients() {
    // The Go client sends the bodies of its `PUT` requests without any encoding.
    let beat = "{\"ip\":\"127.0.0.1\",\"port\":7001,\"cluster\":\"c 1\",\"metadata\":{\"k\":\"\u{e9}\"}}";
    let go = format!("serviceName=G@@s&beat={beat}");
    let params = read("PUT", "", FORM, go.as_bytes());
    assert_eq!(pairs(&params), [("serviceName", "G@@s"), ("beat", beat)]);
    // Some characters damage such a body, in Nacos as well as here: `%` drops the parameter, `+` becomes a blank, and
    // `&` ends the value.
    let params = read("PUT", "", FORM, b"serviceName=s&beat={\"m\":\"50%\"}&metadata=a+b&c");
    assert_eq!(pairs(&params), [("serviceName", "s"), ("metadata", "a b"), ("c", "")]);
    // The heartbeat of the Java client ends with an `&`.
    assert_eq!(pairs(&read("PUT", "", FORM, b"beat=%7B%7D&")), [("beat", "{}")]);
    assert_eq!(read("PUT", "", FORM, b"a=x\xffy").get("a"), Some("x\u{fffd}y"));
}

#[test]
fn a_label_only_matters_for_what_it_covers_and_is_not_ascii() {
    let parts = |label: &str, text: &str| {
        format!(
            "--X\r\nContent-Disposition: form-data; name=b\r\nContent-Type: text/plain{label}\r\n\r\n{text}\r\n--X--\r\n"
        )
    };
    let multi = "multipart/form-data; boundary=X";
    for (query, content_type, label, body, mislabelled) in [
        ("a=%C3%A9", FORM, "; charset=GBK", "b=é".to_owned(), Some("b")),
        ("a=%C3%A9", FORM, " ; Charset=\"cp936\"", "b=%FF".to_owned(), Some("b")),
        ("a=%C3%A9", FORM, "; charset=ISO-8859-1", "b=1".to_owned(), None),
        ("a=%C3%A9&encoding=", FORM, "; charset=\"UTF8\"", "b=é".to_owned(), None),
        ("a=%C3%A9", FORM, "", "encoding=GBK".to_owned(), Some("a")),
        ("a=1&encoding=GBK", FORM, "; charset=GBK", "b=1".to_owned(), None),
        ("", multi, "", parts("; charset=GBK", "é"), Some("b")),
        ("", multi, "", parts("; charset=UTF-16LE", "1\0"), Some("b")),
        ("", multi, "; charset=GBK", parts("", "é"), Some("b")),
        ("", multi, "; charset=GBK", parts("; charset=UTF-8", "é"), None),
        ("a=%C3%A9", multi, "", parts("; charset=ISO-8859-1", "1"), None),
    ] {
        let params = read("POST", query, &[content_type, label].concat(), body.as_bytes());
        assert_eq!(params.name_at(params.mislabelled), mislabelled, "{query} {label} {body}");
    }
}

#[test]
fn accessors() {
    let params = query("empty=&blank=+%09&text=+a+b%0A&wide=%E3%80%80x");
    let missing = |name: &str| Err(Error::Input(format!("Param '{name}' is required.")));
    assert_eq!(params.required("text"), Ok("a b"));
    assert_eq!(params.required("blank"), Ok(""));
    assert_eq!(params.required("empty"), missing("empty"));
    assert_eq!(params.required("none"), missing("none"));
    for name in ["empty", "blank", "none"] {
        assert_eq!(params.optional(name, "other"), "other", "{name}");
        assert_eq!(params.given(name), None, "{name}");
    }
    assert_eq!((params.get("empty"), params.get("blank"), params.get("none")), (Some(""), Some(""), None));
    // Only characters up to U+0020 are trimmed, so the wide blank U+3000 stays.
    assert_eq!(params.optional("wide", ""), "\u{3000}x");
}

#[test]
fn multipart_bodies() {
    let multi = "multipart/form-data; boundary=XX";
    let part = |head: &str, text: &str| format!("--XX\r\nContent-Disposition: form-data; {head}\r\n\r\n{text}\r\n");
    let body = [
        part("name=\"a\"", "x+%20 y"),
        part("name=\"f\"; filename=\"f.txt\"", "file"),
        part("name=\"a\"", "2"),
        part("name=\"\u{e9}\"", "\u{e9}"),
        "--XX--\r\n".to_owned(),
    ]
    .concat();
    let params = read("POST", "", multi, body.as_bytes());
    assert_eq!(pairs(&params), [("a", "x+%20 y"), ("a", "2"), ("\u{e9}", "\u{e9}")]);
    let cut = body.split_at(body.len() - 12).0;
    for (content_type, body) in [(multi, cut), ("multipart/form-data", &body), (multi, "nothing of the kind")] {
        let content_type = HeaderValue::from_str(content_type).unwrap();
        let fault = Params::read(&Method::POST, None, Some(&content_type), body.as_bytes()).unwrap_err();
        assert!(matches!(fault, Error::Input(_)), "{fault}");
    }
    let many = [part("name=\"a\"", "1").repeat(MAX_PARAMS + 5), "--XX--\r\n".to_owned()].concat();
    assert_eq!(read("POST", "q=1", multi, many.as_bytes()).iter().len(), MAX_PARAMS);
}

#[test]
fn ten_thousand_parameters_at_most() {
    let many: String = (0..MAX_PARAMS + 5).map(|n| format!("p{n}={n}&")).collect();
    let params = read("PUT", &many, FORM, b"late=1");
    assert_eq!(params.iter().len(), MAX_PARAMS);
    assert_eq!((params.get("p9999"), params.get("p10000"), params.get("late")), (Some("9999"), None, None));
}

const BEAT: &str = "namespaceId=public&serviceName=DEFAULT_GROUP%40%40svc&ip=10.0.0.1&port=8080&clusterName=DEFAULT";

#[test]
fn borrows_what_is_not_encoded() {
    let params = query(BEAT);
    let owned: Vec<_> = params.pairs.iter().filter(|(_, value)| matches!(value, Cow::Owned(_))).collect();
    assert_eq!(owned.len(), 1);
    assert_eq!(owned[0].1, "DEFAULT_GROUP@@svc");
    assert!(params.pairs.iter().all(|(name, _)| matches!(name, Cow::Borrowed(_))));
}

proptest::proptest! {
    #[test]
    fn never_panics(query in "[a-c=&%+0-9a-fA-F\u{4f60}?; ]{0,40}", body: Vec<u8>, kind in 0..5usize) {
        let types = [
            FORM, "application/x-www-form-urlencoded;charset=GBK", "multipart/form-data; boundary=a",
            "multipart/form-data; boundary=", "application/x-www-form-urlencoded;charset=UTF-16",
        ];
        let content_type = HeaderValue::from_static(types[kind]);
        if let Ok(params) = Params::read(&Method::POST, Some(&query), Some(&content_type), &body) {
            for (name, _) in params.iter() {
                proptest::prop_assert!(params.get(name).is_some());
            }
        }
    }

    #[test]
    fn multipart_never_panics(body in "(--a|\r\n|Content-Disposition: form-data|; name=|\"|--|x){0,30}") {
        let content_type = HeaderValue::from_static("multipart/form-data; boundary=a");
        let _ = Params::read(&Method::POST, None, Some(&content_type), body.as_bytes());
    }

    #[test]
    fn what_is_encoded_comes_back(name in "\\PC{1,9}", value in "\\PC{0,9}") {
        let all = percent_encoding::NON_ALPHANUMERIC;
        let encode = |text| percent_encoding::utf8_percent_encode(text, all).to_string();
        let text = [encode(&name), encode(&value)].join("=");
        let params = query(&text);
        proptest::prop_assert_eq!(pairs(&params), [(name.as_str(), value.as_str())]);
    }
}
