//! Feeds bytes to each parser that nacre has of its own. No input may cause a panic, a hang or a huge allocation.
//! Checksums are added here, because a fuzzer can't guess them.

use std::fs;

use hyper::Method;
use hyper::header::HeaderValue;
use nacre::internals::grpc::Payload;
use nacre::internals::http::Params;
use nacre::internals::store::{self, Job};
use nacre::internals::wire;
use prost::Message;

pub(crate) struct Parser {
    pub(crate) name: &'static str,
    /// Parses an input, and returns whether it is valid.
    pub(crate) accepts: fn(&[u8]) -> bool,
    /// Returns valid inputs.
    pub(crate) examples: fn() -> Vec<Vec<u8>>,
}

pub(crate) static PARSERS: [Parser; 6] = [
    Parser { name: "payloads", accepts: nacre::internals::grpc::names_a_service, examples: payloads },
    Parser { name: "parameters", accepts: parameters, examples: || REQUESTS.map(Vec::from).into() },
    Parser { name: "json", accepts: json, examples: || OBJECTS.map(Vec::from).into() },
    Parser { name: "records", accepts: record, examples: records },
    Parser {
        name: "backups",
        accepts: backup,
        examples: || include_str!("rows.jsonl").lines().map(Vec::from).collect(),
    },
    Parser { name: "dumps", accepts: wire::dump_has_texts, examples: || DUMPS.map(Vec::from).into() },
];

const REQUESTS: [&str; 2] = [
    "a=%C3%A4+b&encoding=GBK\napplication/x-www-form-urlencoded;charset=ISO-8859-1\nip=1&beat=%7B%7D",
    "\nmultipart/form-data; boundary=x\n--x\r\nContent-Disposition: form-data; name=\"a\"\r\n\r\nb\r\n--x--\r\n",
];
const OBJECTS: [&str; 5] = [
    r#"{"ip":"a","port":"80","weight":1e2,"cluster":null,"metadata":{"k":"\u00e4","n":1},"ephemeral":"true"}"#,
    r#"{"requestId":"1","namespace":"n","serviceName":"s","instance":{"ip":"a"},"instances":[{"metadata":{"k":"v"}}]}"#,
    r#"{"type":"label","expression":"CONSUMER.label.a = PROVIDER.label.a","labels":{"AppName":"a"}}"#,
    r#"{"type":"HTTP","path":"/","headers":"a:b","expectedResponseCode":200}"#,
    r#"{"com.alibaba.nacos.naming.iplist.ephemeral.n##g@@s":{"value":{"instanceList":[{"ip":"a","port":1}]}}}"#,
];
const DUMPS: [&str; 2] = [
    "/*!40101 SET sql_mode='' */; USE n\nDROP TABLE IF EXISTS `config_info`; ALTER TABLE users ADD a text FIRST;\n\
     CREATE TABLE config_info (id int, data_id text DEFAULT 'a', content text, KEY k (id)); BEGIN;\n\
     REPLACE INTO n.config_info VALUES (1,\"a\",'b\\n'),(NULL,0x62,_binary x'63'); DELETE FROM users; COMMIT;\n\
     DELIMITER //\nUPDATE config_info SET content = REPLACE(content, 'b', 'bb') WHERE id = 1 AND data_id = 'a'//",
    "\\connect n\nSET standard_conforming_strings = on; DO $a$ b $a$;\n\
     COPY public.config_info (data_id, content) FROM stdin;\na\t\\101\\n\n\\.\n\
     INSERT INTO \"tenant_info\" (tenant_id) VALUES (E'\\u00e4'::text) ON CONFLICT DO NOTHING;\n\
     INSERT INTO config_tags_relation VALUES (1, 't', NULL, 'a', '', '', DEFAULT); TRUNCATE roles;",
];

fn payloads() -> Vec<Vec<u8>> {
    let encode = |json: &str| {
        let mut payload = Payload::new("BatchInstanceRequest", json.into());
        payload.set_header("accessToken", "token");
        payload.encode_to_vec()
    };
    OBJECTS.map(encode).into()
}

/// The input has the query and the content type on one line each, and then the body.
fn parameters(input: &[u8]) -> bool {
    let mut parts = input.splitn(3, |byte| *byte == b'\n');
    let query = parts.next().and_then(|query| str::from_utf8(query).ok());
    let content_type = parts.next().and_then(|value| HeaderValue::from_bytes(value).ok());
    let params = Params::read(&Method::POST, query, content_type.as_ref(), parts.next().unwrap_or_default());
    params.is_ok_and(|params| params.iter().filter_map(|(name, _)| params.given(name)).count() > 0)
}

fn json(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let results = [
        wire::parse_beat(&text).is_ok(),
        wire::parse_metadata(&text).is_ok(),
        wire::parse_selector(&text).is_ok(),
        wire::parse_filter(&text).is_ok(),
        wire::parse_checker(&text).is_ok(),
        wire::parse_switches("batch", &text).is_ok(),
        wire::parse_datum(input).is_ok(),
        wire::parse_checksums(input).is_ok(),
        wire::parse_statuses(input).is_ok(),
    ];
    results.contains(&true)
}

fn records() -> Vec<Vec<u8>> {
    let record = |hex: &str| {
        let row = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex"));
        [2, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 1].into_iter().chain(row).collect()
    };
    include_str!("../../src/store/tests/golden.txt").lines().map(record).collect()
}

/// The input is a record of the store without its magic number, length and checksum. The file also gets the input as it is.
fn record(input: &[u8]) -> bool {
    let Some((head, rows)) = input.split_at_checked(13) else { return false };
    let mut bytes = [&[0xFF, 0xFE, 0xF9], head, &(rows.len() as u16).to_be_bytes(), rows].concat();
    bytes.extend(crc32fast::hash(&bytes).to_be_bytes());
    bytes.extend(input);
    let dir = tempfile::tempdir().expect("a folder");
    fs::create_dir(dir.path().join("store-000001")).expect("a folder");
    fs::write(dir.path().join("store-000001/db"), bytes).expect("a file");
    let job = Job { dir: dir.path().into(), progress: &|_, _, _| {} };
    store::export(&job, Some(&dir.path().join("backup")), true).is_ok()
}

/// The input is tried as a whole backup, and as the rows of one. What was imported must be readable afterwards.
fn backup(input: &[u8]) -> bool {
    let rows = input.split(|byte| *byte == b'\n').count();
    let mut bytes = [format!(r#"{{"nacre":"export","format":1,"rows":{rows}}}"#).as_bytes(), input, b""].join(&b'\n');
    bytes.extend(
        format!("{{\"nacre\":\"end\",\"rows\":{rows},\"crc32\":\"{:08x}\"}}\n", crc32fast::hash(&bytes)).bytes(),
    );
    let dir = tempfile::tempdir().expect("a folder");
    let (job, file) = (Job { dir: dir.path().join("data"), progress: &|_, _, _| {} }, dir.path().join("backup"));
    let is_imported = [input, &bytes].iter().any(|content| {
        fs::write(&file, content).expect("a file");
        store::import(&job, Some(&file), false, u64::MAX).is_ok()
    });
    assert!(!is_imported || store::verify(&job).is_ok_and(|verdict| verdict.is_sound()));
    is_imported
}
