//! Hides passwords and keys in the shell commands and URLs that a report repeats, because reports are passed around.
//!
//! A secret is recognized by the name in front of it, or by its place in a URL. If it isn't clear where a secret ends,
//! too much is hidden rather than too little.

use std::sync::LazyLock;

use regex::bytes::{Captures, Regex};

use crate::model::secret::WORDS;

/// What a report shows in place of a secret.
pub(crate) const HIDDEN: &str = "***";
/// One word of a shell command, with its quoted parts and substitutions.
const VALUE: &str = r#"(?:'[^']*'|"(?:\\.|[^"\\])*"|\$\([^)]*\)|`[^`]*`|\\.|[;&|]*[^\s'";&|])+"#;

/// Matches a secret with the text that marks it. Each form has one group, which is the secret.
static SECRET: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let name = format!(r"[\w.-]*(?:{})[\w.\[\]-]*", WORDS.join("|"));
    let forms = [
        // A quoted assignment: 'DB_PASSWORD=two words'
        format!(r"'{name}=([^']+)"),
        format!(r#""{name}=((?:\\.|[^"\\])+)"#),
        // A variable, a flag, a -D option or a parameter of a URL.
        format!(r"{name}=({VALUE})"),
        // A flag with its value in the next word.
        format!(r#"(?:^|[\s'"])-{name}\s+({VALUE})"#),
        // A header, or a member of a JSON object.
        format!(r#"{name}\\?"?:\s*(?:(?:bearer|basic)\s+)?({VALUE})"#),
        // The login of curl.
        r#"\s(?:-u|--user)[\s=]*'[^':]*:([^']+)"#.to_owned(),
        r#"\s(?:-u|--user)[\s=]*"[^":]*:([^"]+)"#.to_owned(),
        format!(r"\s(?:-u|--user)[\s=]*[^\s:]*:({VALUE})"),
        // The login in a URL.
        r"://[^\s/:@]*:(\S+)@".to_owned(),
        r"://([^\s/:@]+)@".to_owned(),
    ];
    Regex::new(&format!("(?is-u){}", forms.join("|"))).ok()
});

/// Matches the variables, `cd` and `exec` at the start of a shell command, and then its program.
static PROGRAM: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let value = r#"(?:'[^']*'|"(?:\\.|[^"\\`(])*"|\$\([^()'"]*\)|\\.|[^\s'"`();&|\\])*"#;
    let program = r#"([^\s'"`();&|=<>]+|"[^"`(]*"|'[^']*')"#;
    Regex::new(&format!(r"(?s-u)^\s*(?:(?:\w+=|cd\s+){value}[\s;&|]+|exec\s+)*{program}(?:[\s;&|]|$)")).ok()
});

/// Returns the program of a shell command. Its arguments are left out, because any of them can be a password.
pub(crate) fn program_of(command: &str) -> String {
    let found = PROGRAM.as_ref().and_then(|program| program.captures(command.as_bytes())?.get(1));
    found.map_or_else(|| HIDDEN.to_owned(), |program| String::from_utf8_lossy(program.as_bytes()).into_owned())
}

/// Returns a text such as a URL with `***` in place of its passwords and keys.
pub(crate) fn without_secrets(text: &str) -> String {
    let Some(secret) = &*SECRET else { return HIDDEN.to_owned() };
    let hidden = secret.replace_all(text.as_bytes(), |found: &Captures<'_>| {
        let whole = found.get_match();
        let mut bytes = whole.as_bytes().to_vec();
        if let Some(value) = found.iter().skip(1).flatten().next() {
            bytes.splice(value.start() - whole.start()..value.end() - whole.start(), HIDDEN.bytes());
        }
        bytes
    });
    String::from_utf8_lossy(&hidden).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_program_of_a_command_is_shown() {
        for (command, program) in [
            ("mysqladmin -phunter2 ping && nacre", "mysqladmin"),
            ("  ./bin/start.sh", "./bin/start.sh"),
            ("A='hunter2 b' B=\"c hunter2\" C=$(echo hunter2 x) D=a\\ hunter2 /opt/nacre --auth", "/opt/nacre"),
            ("A=1;mysql -phunter2", "mysql"),
            ("cd '/srv/a b' && A=hunter2 exec bin/nacre hunter2", "bin/nacre"),
            ("true;A=hunter2", "true"),
            (r#""C:\Program Files\nacre.exe" hunter2"#, r#""C:\Program Files\nacre.exe""#),
            ("A=$(echo $(true) hunter2 x) nacre", HIDDEN),
            ("A=`echo hunter2 x` nacre", HIDDEN),
            ("A=hunter2", HIDDEN),
        ] {
            assert_eq!(program_of(command), program, "{command}");
        }
    }

    #[test]
    fn secrets_are_hidden_in_all_forms() {
        for (text, shown) in [
            ("NACRE_AUTH_ADMIN_PASSWORD=größe nacre --port 1", "NACRE_AUTH_ADMIN_PASSWORD=*** nacre --port 1"),
            ("export A_TOKEN='a b'c; B_PWD=\"a\\\" b\" run", "export A_TOKEN=***; B_PWD=*** run"),
            ("KEY=$(echo a b) PASS=a\\ b run", "KEY=*** PASS=*** run"),
            ("docker run -e 'DB_PASSWORD=a b' -e \"KEY=a b\" x", "docker run -e 'DB_PASSWORD=***' -e \"KEY=***\" x"),
            (
                "java -Dtoken.secret.key=YQ== -Ddb.password.0=a;b -jar x",
                "java -Dtoken.secret.key=*** -Ddb.password.0=*** -jar x",
            ),
            ("run --server.identity.value=a --password 'a b' -v", "run --server.identity.value=*** --password *** -v"),
            ("curl http://me:a@b@host/x https://abc@host/", "curl http://me:***@host/x https://***@host/"),
            ("curl 'http://host/x?a=1&accessToken=abc'", "curl 'http://host/x?a=1&accessToken=***'"),
            ("curl -u me:a -H 'Authorization: Bearer abc' x", "curl -u me:*** -H 'Authorization: Bearer ***' x"),
            ("curl --user 'me:a b' x", "curl --user 'me:***' x"),
        ] {
            assert_eq!(without_secrets(text), shown);
        }
        let harmless = "A=1 nacre serve --home '/srv/a b' --durability off && curl http://127.0.0.1:8848/nacos?a=b";
        assert_eq!(without_secrets(harmless), harmless);
    }
}
