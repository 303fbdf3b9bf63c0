//! Lets a user without the right to a secret try texts at two nodes whose secrets differ.

use std::fs;

use serde_json::json;

use super::VALUES;
use super::secrets::{NEW_KEY, keys};
use crate::auth::{PROPERTIES, Site};
use crate::grpc::client::Client;
use crate::program::{execute, nacre};
use crate::requests::Requests;
use crate::server::Server;

const SECRETS: [&str; 2] = ["4711", "tiger \"a\"\n]]"];
/// For each ending, the frame of a text and lines for it. `@` stands for the secret, and `%` for a plain value.
const LINES: [(&str, [&str; 2], &[&str]); 5] = [
    (
        "yaml",
        ["", ""],
        &["a: \"@\"", "\"@\": 1", "\"4711\": 1", "\"%\": 2", "b: &c \"@\"", "*c : 1", "d: !!int \"@\"", "e: ["],
    ),
    ("json", ["{", "\"z\": 1}"], &["\"a\": \"@\",", "\"@\": 1,", "\"4711\": \"%\",", "\"b\": @,"]),
    ("toml", ["", ""], &["a = \"@\"", "\"@\" = 1", "4711 = 1", "[\"@\"]", "\"%\" = 1", "b = '@'"]),
    ("xml", ["<a>", "</a>"], &["@", "@>", "<b c=\"@\"/>", "<![CDATA[@]]>", "<d>", "%"]),
    ("properties", ["", ""], &["a=@", "@=1", "b=\\@", "c=%@", "d=\\u"]),
];

struct Node {
    site: Site,
    client: Client,
    token: String,
}

impl Node {
    async fn with(secret: &str) -> Self {
        let (server, port) = Server::with_grpc(&[], &format!("{PROPERTIES}{}", keys(&[NEW_KEY])));
        let site = Site::of(server);
        let token = site.user("writer", "pw", &[("*", "rw")]);
        for value in [json!({"name": "pin", "text": secret, "secret": true}), json!({"name": "guess", "text": "1"})] {
            let target = format!("{VALUES}?accessToken={}", site.admin);
            site.post(&target, "application/json", value.to_string().as_bytes()).expect_ok("a value");
        }
        Self { client: Client::logged_in(port, &token).await, site, token }
    }

    /// Returns all that the user is told about a text.
    async fn answers(&mut self, name: &str, text: &str) -> Vec<String> {
        let Self { site, client, token } = self;
        let folder = site.server.home().with_file_name("configs");
        fs::create_dir_all(folder.join("G")).unwrap();
        fs::write(folder.join("G").join(name), text).unwrap();
        let mut command = nacre();
        command.args(["configs", "diff", "--only", name, "--server", &site.server.address().to_string()]).arg(&folder);
        let mut answers = vec![execute(command.env("NACRE_USERNAME", "writer").env("NACRE_PASSWORD", "pw")).printed()];
        let fields = [("dataId", name), ("group", "G"), ("groupName", "G"), ("content", text), ("accessToken", token)];
        for path in ["/v1/cs/values/review", "/v1/cs/configs", "/v2/cs/config", "/v3/admin/cs/config"] {
            answers.push(site.try_post_form(path, &fields, &[]).unwrap().text());
        }
        let publication = json!({"dataId": name, "group": "G", "content": text});
        answers.push(client.request("ConfigPublishRequest", publication).await.1["message"].to_string());
        for guess in ["4711", "1"] {
            let value = json!({"name": "guess", "text": guess}).to_string();
            answers
                .push(site.post(&format!("{VALUES}?accessToken={token}"), "application/json", value.as_bytes()).text());
        }
        answers
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_without_the_right_gets_equal_answers_for_different_secrets() {
    let (mut first, mut second) = (Node::with(SECRETS[0]).await, Node::with(SECRETS[1]).await);
    let mut random = fastrand::Rng::with_seed(208);
    let mut said = String::new();
    for number in 0..40 {
        let (ending, [start, end], lines) = LINES[number % LINES.len()];
        let chosen: String =
            (0..random.usize(1..4)).map(|_| format!("{}\n", lines[random.usize(..lines.len())])).collect();
        let text =
            format!("{start}{chosen}{end}").replace('@', "${nacre.value.pin}").replace('%', "${nacre.value.guess}");
        let name = format!("{number}.{ending}");
        let answers = first.answers(&name, &text).await;
        assert_eq!(answers, second.answers(&name, &text).await, "{text}");
        said.extend(answers);
    }
    for part in ["1 new", "a secret can't be a key", "needs a valid syntax", "can't stand here"] {
        assert!(said.contains(part), "no text has led to: {part}");
    }
}
