//! Tests of settings and files as people have them: made for any version of Nacos or its container image, typed with
//! mistakes, and saved by any editor.

use std::io::{BufRead, BufReader};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use nacre::internals::settings::{self, Config, Flags};

use super::*;

const ON: &str = "nacos.core.auth.enabled=true\n";
const KEY: &str = "nacos.core.auth.plugin.nacos.token.secret.key";
const OLD_KEY: &str = "nacos.core.auth.default.token.secret.key";
const PUBLIC_KEY: &str = "SecretKey012345678901234567890123456789012345678901234567890123456789";

fn load_from(home: &TempDir, variables: &[(&str, &str)]) -> Result<Config, String> {
    let flags = Flags { home: Some(home.path().to_owned()), ..Flags::default() };
    let variables = variables.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned()));
    Config::load(&flags, variables).map_err(|error| error.message().to_owned())
}

fn load(properties: &str, variables: &[(&str, &str)]) -> Result<Config, String> {
    load_from(&home_with(properties), variables)
}

#[track_caller]
fn assert_warns(config: &Config, parts: &[&str]) {
    assert_eq!(config.warnings.len(), parts.len(), "{:#?}", config.warnings);
    for (warning, part) in config.warnings.iter().zip(parts) {
        assert!(warning.contains(part), "{warning}");
    }
}

/// Returns a text in the forms in which editors and Windows save it.
fn as_saved(text: &str) -> Vec<Vec<u8>> {
    let windows = text.replace('\n', "\r\n");
    let marked = format!("\u{feff}{windows}");
    vec![
        marked.clone().into_bytes(),
        marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        text.trim_end().into(),
        format!("{windows}\r\n \r\n").into_bytes(),
    ]
}

#[test]
fn the_names_of_later_versions_work() {
    let file = "nacos.server.main.port=11848\nnacos.server.contextPath=\nnacos.core.auth.console.enabled=true\n\
                nacos.core.auth.admin.enabled=true\nnacos.core.auth.plugin.nacos.token.expire.seconds=9999999999\n";
    let config = load(file, &[]).unwrap();
    assert_eq!((config.port, config.context_path.as_str(), config.auth.token_ttl_s), (11848, "", 9_999_999_999));
    assert_warns(&config, &[]);
    assert!(load("nacos.core.member.lookup.type=standalone", &[]).unwrap().standalone);
    assert_eq!(load("server.port=1", &[("NACOS_SERVER_MAIN_PORT", "2")]).unwrap().port, 2);
    assert!(load("nacos.server.main.port=x", &[]).unwrap_err().starts_with("nacos.server.main.port=x (from "));
    assert_warns(&load("nacos.server.main.port=1", &[]).unwrap(), &["unlike Nacos 3"]);
    let both = load(&format!("{ON}{KEY}={}\n{OLD_KEY}={PUBLIC_KEY}", STANDARD.encode([7; 32])), &[]).unwrap();
    assert_warns(&both, &["line 3) is ignored, because nacos.core.auth.plugin."]);
    assert_eq!(both.auth.token_key.unwrap().0, [7; 32]);
}

#[test]
fn the_names_of_nacos_3_3_work() {
    let (new, old) = (STANDARD.encode([7; 32]), STANDARD.encode([8; 32]));
    let items = ["token.expire.seconds=7200", "token.cache.enable=false", "caching.enabled=false"];
    let file = items.map(|item| format!("nacos.plugin.auth.nacos.{item}\n")).concat();
    let file = format!("{ON}nacos.plugin.auth.type=nacos\n{file}nacos.plugin.auth.nacos.token.secret.key=");
    let config = load(&format!("{file}{new}"), &[]).unwrap();
    assert_warns(&config, &[]);
    assert_eq!(config.unused, ["nacos.plugin.auth.nacos.token.cache.enable"]);
    assert_eq!((config.auth.token_ttl_s, config.auth.token_key.unwrap().0), (7200, vec![7; 32]));
    // Earlier releases sign with the other key, if that is a good one.
    for (text, other, byte) in [(&*new, &*old, 8), ("", &old, 8), (PUBLIC_KEY, &old, 8), (&new, PUBLIC_KEY, 7)] {
        let config = load(&format!("{file}{text}\n{KEY}={other}"), &[]).unwrap();
        assert_eq!(config.auth.token_key.unwrap().0, [byte; 32]);
    }
    let config = load(&format!("{file}{new}"), &[("NACOS_AUTH_TOKEN", &old)]).unwrap();
    assert_warns(&config, &["is ignored"]);
    assert_eq!(config.auth.token_key.unwrap().0, [8; 32]);
    assert!(load(&format!("{file}{PUBLIC_KEY}"), &[]).unwrap_err().contains("everybody knows"));
    assert!(load(&format!("{ON}nacos.plugin.auth.type=oidc"), &[]).unwrap_err().contains("oidc.issuer-uri"));
    assert_warns(&load("nacos.plugin.datasource-dialect.type=mysql", &[]).unwrap(), &["reads no database"]);
}

#[test]
fn an_unknown_name_about_logins_has_a_warning_of_its_own() {
    for name in [
        "nacos.plugin.auth.nacos.token.signing.material",
        "nacos.plugin.auth.other.enabled",
        "nacos.plugin.auth.oidc.issuer-uri",
        "nacos.core.auth.ldap.url",
        "nacos.console.login.required",
        "nacos.security.ignore.nothing",
        "nacos.remote.server.token",
    ] {
        let variable = name.to_uppercase().replace(['.', '-'], "_");
        for (config, name) in [(load(&format!("{name}=x"), &[]), name), (load("", &[(&variable, "x")]), &variable)] {
            let config = config.unwrap();
            assert_warns(&config, &[name]);
            assert!(config.unused.is_empty(), "{name}");
        }
    }
    let harmless = "nacos.plugin.datasource.db.password=x\nnacos.security.ignore.urls=/\nnacos.plugin.other.size=1";
    assert_warns(&load(harmless, &[]).unwrap(), &[]);
}

#[test]
fn the_token_key_has_the_same_bytes_as_in_nacos() {
    let key = |text: &str| load(&format!("{ON}{KEY}={text}"), &[]).unwrap().auth.token_key.unwrap().0;
    let (text, bytes) = ("YWJj".repeat(11), b"abc".repeat(11));
    for (end, more) in [("", ""), ("Z", ""), ("ZH", "d"), ("ZGV", "de"), ("ZA==", "d"), ("ZGV=", "de"), ("!", "")] {
        assert_eq!(key(&format!("{text}{end}")), [&bytes, more.as_bytes()].concat(), "{end}");
    }
    assert_eq!(key(&format!("\"{text}\"")), bytes);
    assert_eq!(key(&format!("{text}=")), bytes[..32], "padding behind a whole group costs a byte");
    let words = "our-own-key_with.more-than-32-characters";
    assert_eq!(key(words), words.as_bytes());
}

#[test]
fn a_key_under_any_name_replaces_the_nodes_own_unless_it_is_public() {
    let good = "YWJj".repeat(11);
    let with_own_key = |file: &str, variables: &[(&str, &str)]| {
        let home = home_with(&format!("{ON}{file}"));
        fs::create_dir_all(home.path().join("data")).unwrap();
        fs::write(home.path().join("data/token.key"), "").unwrap();
        load_from(&home, variables)
    };
    for (file, variables, is_kept) in [
        (format!("{KEY}={good}"), vec![], false),
        (format!("{KEY}={PUBLIC_KEY}"), vec![], true),
        (String::new(), vec![("NACOS_AUTH_TOKEN", &*good)], false),
        (format!("{OLD_KEY}={good}"), vec![], false),
    ] {
        let config = with_own_key(&file, &variables).unwrap();
        assert_eq!(config.auth.token_key.is_none(), is_kept, "{file}");
        assert_warns(&config, if is_kept { &["is ignored, because everybody knows it"] } else { &[] });
    }
    assert!(with_own_key(&format!("{KEY}=short"), &[]).unwrap_err().contains("line 2): must be Base64"));
}

#[test]
fn a_good_key_under_the_first_name_stays_in_use() {
    let (own, other) = (format!("{ON}{OLD_KEY}={}\n", STANDARD.encode([7; 32])), STANDARD.encode([8; 32]));
    let option = format!("-D{OLD_KEY}={other}");
    for (line, variables) in [
        (format!("{KEY}={other}"), vec![]),
        (format!("{KEY}={PUBLIC_KEY}"), vec![]),
        (format!("{KEY}=short"), vec![]),
        (format!("{KEY}=${{NACOS_AUTH_TOKEN}}"), vec![]),
        (String::new(), vec![("NACOS_CORE_AUTH_PLUGIN_NACOS_TOKEN_SECRET_KEY", &*other)]),
        (String::new(), vec![("JAVA_OPT", &*option)]),
    ] {
        let config = load(&format!("{own}{line}"), &variables).unwrap();
        assert_warns(&config, &["is ignored"]);
        assert_eq!(config.auth.token_key.unwrap().0, [7; 32], "{line} {variables:?}");
    }
}

#[test]
fn what_is_left_of_nacos_in_the_environment_does_not_stop_a_start() {
    for name in ["NACOS_PORT", "NACOS_SERVER_PORT", "NACOS_APPLICATION_PORT", "NACOS_SERVER_MAIN_PORT"] {
        let config = load("", &[(name, "tcp://10.0.0.1:80")]).unwrap();
        assert_eq!((config.port, config.warnings.len(), config.unused.len()), (8848, 0, 0), "{name}");
    }
    let public = [("NACOS_AUTH_IDENTITY_KEY", "serverIdentity"), ("NACOS_AUTH_IDENTITY_VALUE", "security")];
    for variables in [&public[..], &public[..1]] {
        let config = load(ON, variables).unwrap();
        assert_warns(&config, &["are ignored"]);
        assert_eq!(config.auth.identity, None);
    }
    let unset = format!("{KEY}=${{NACOS_AUTH_TOKEN}}");
    assert_warns(&load(&unset, &[]).unwrap(), &["the line is ignored"]);
    assert!(load(&format!("{ON}{unset}"), &[]).unwrap_err().contains("can't be replaced"), "this node needs a key");
    assert_eq!(load("", &[("JAVA_OPT", "-Dserver.port=1"), ("SERVER_PORT", "2")]).unwrap().port, 2);
}

#[test]
fn options_for_java_never_leave_logins_off_silently() {
    for options in ["\"-Dnacos.core.auth.enabled=true -Xmx1g\"", "-Dnacos.core.auth.enabled='true'"] {
        assert!(load("", &[("JAVA_OPT", options)]).unwrap().auth.enabled, "{options}");
        assert_warns(&load("", &[("JAVA_TOOL_OPTIONS", options)]).unwrap(), &["JAVA_TOOL_OPTIONS is ignored"]);
    }
}

#[test]
fn public_secrets_never_pass_silently() {
    let public = format!(
        "{KEY}={PUBLIC_KEY}\nnacos.core.auth.server.identity.key=serverIdentity\n\
         nacos.core.auth.server.identity.value=security\n"
    );
    for file in [public.clone(), format!("{KEY}='{PUBLIC_KEY}'"), format!("{KEY}={}", &PUBLIC_KEY[..68])] {
        assert!(load(&format!("{ON}{file}"), &[]).unwrap_err().contains("nacre.auth.allow-public-secrets=true"));
    }
    let allowed = load(&format!("{ON}{public}"), &[("NACRE_AUTH_ALLOW_PUBLIC_SECRETS", "true")]).unwrap();
    assert_warns(&allowed, &["is public", "are public", "is short"]);
    assert_eq!(allowed.auth.token_key.unwrap().0.len(), 51);
    let people = load(&public, &[("NACOS_AUTH_ADMIN_ENABLE", "true"), ("NACOS_AUTH_CONSOLE_ENABLE", "true")]).unwrap();
    assert_warns(&people, &["is ignored", "are ignored"]);
    assert_eq!((people.auth.token_key, people.auth.identity), (None, None));
    assert_warns(&load(&format!("{ON}{KEY}={}", STANDARD.encode(PUBLIC_KEY)), &[]).unwrap(), &["is derived"]);
    assert_warns(&load(&format!("{ON}db.num=1"), &[]).unwrap(), &["have to log in again"]);
}

#[test]
fn the_variables_of_the_image_work() {
    let key = STANDARD.encode([7; 32]);
    let variables = [
        ("NACOS_AUTH_ENABLE", "true"),
        ("NACOS_AUTH_TOKEN", key.as_str()),
        ("NACOS_AUTH_IDENTITY_KEY", "ours"),
        ("NACOS_AUTH_IDENTITY_VALUE", "0123456789abcdef"),
        ("NACOS_APPLICATION_PORT", "9000"),
        ("NACOS_SERVERS", "a:1  b:2"),
        ("MODE", "cluster"),
        ("JVM_XMS", "1g"),
        ("NACOS_SERVER_PORT", "tcp://10.0.0.1:8848"),
        ("NACOS_HEADLESS_SERVICE_HOST", "10.0.0.1"),
    ];
    let config = load(&format!("nacos.core.auth.enabled=false\n{KEY}=\n"), &variables).unwrap();
    assert_warns(&config, &[]);
    assert_eq!(config.summary()[..2], ["members: a:1 b:2, named by environment variable NACOS_SERVERS", "logins: on"]);
    assert_eq!((config.port, config.unused), (9000, vec!["JVM_XMS".to_owned()]));
    assert_eq!((config.auth.token_key.unwrap().0, config.auth.identity.unwrap().0), (vec![7; 32], "ours".into()));
    let mounted = load("server.port=1", &variables).unwrap();
    assert_eq!(mounted.port, 1);
    assert_warns(&mounted, &["NACOS_APPLICATION_PORT) is ignored"]);
    assert!(load("nacos.member.list=a,b", &[("MODE", "standalone")]).unwrap().standalone);
    assert_warns(&load("", &[("MODE", "cluster")]).unwrap(), &["runs alone"]);
    let chart = [("SERVICE_NAME", "nacos-hs"), ("DOMAIN_NAME", "cluster.local"), ("POD_NAMESPACE", "default")];
    assert_warns(&load("", &chart).unwrap(), &["SERVICE_NAME asks for a cluster, but the node runs alone"]);
    assert_warns(&load("", &chart[..1]).unwrap(), &[]);
    for meant in [("MODE", "standalone"), ("NACOS_SERVERS", "a:1 b:2")] {
        assert!(
            load("", &[&chart[..], &[meant]].concat()).unwrap().warnings.iter().all(|text| !text.contains("alone"))
        );
    }
    assert_warns(&load(ON, &[("NACOS_AUTH_ENABLE", "false")]).unwrap(), &["line 1) is ignored"]);
    assert_warns(&load("", &[("NACOS_AUTH_ENABLED", "true")]).unwrap(), &["nearest known name is NACOS_AUTH_ENABLE"]);
    let options = load("", &[("JAVA_OPT", "-Xmx1g -Dfile.encoding=UTF-8 -Dnacos.core.auth.enabled=true")]).unwrap();
    assert!(options.auth.enabled && options.warnings.is_empty());
}

#[test]
fn a_value_that_may_have_swallowed_a_secret_is_masked_and_only_a_sure_one_is_refused() {
    let swallowing = |name: &str| load(&format!("nacre.backup.dir=copies\\\n{name}=Sesame\n"), &[]);
    for name in ["db.pwd", "my.token", "api.key", "cloud.credential"] {
        let config = swallowing(name).unwrap();
        let dir = config.settings.iter().find(|setting| setting.key.name == "nacre.backup.dir").unwrap();
        assert_eq!(dir.value(), "(hidden)", "{name}");
    }
    let refusal = swallowing("db.password").unwrap_err();
    assert!(refusal.contains("runs on into a secret") && !refusal.contains("Sesame"), "{refusal}");
    let wrapped = load("spring.api.token=abc\nOpen.Sesame=x\n", &[]).unwrap();
    assert_warns(&wrapped, &["line 2: ignored"]);
    assert_warns(&load("spring.api.token=abc\n\nliquibase.enabled=false\n", &[]).unwrap(), &["line 3) is unknown"]);
}

#[test]
fn a_property_may_refer_to_the_variable_of_its_own_name() {
    let file = "server.port=${SERVER_PORT:7}";
    assert_eq!([load(file, &[]).unwrap().port, load(file, &[("SERVER_PORT", "8")]).unwrap().port], [7, 8]);
    assert!(load("nacos.core.auth.enabled=${NACOS_CORE_AUTH_ENABLED}", &[]).unwrap_err().contains("not set anywhere"));
}

#[test]
fn lines_without_effect_get_a_warning_if_somebody_relies_on_them() {
    let cases: [(&str, &[&str]); 14] = [
        ("nacos.core.auth.enable=true", &["nearest known name is nacos.core.auth.enabled"]),
        ("nacos.naming.expireInstanc=true", &["nearest known name is nacos.naming.expireInstance"]),
        ("nacos.core.auth.enabled\u{ff1d}true", &["line 1: there is full-width", "no = follows"]),
        ("nacre.auth.admin.password=a\u{ff0c}Sesame", &["full-width"]),
        ("nacos.core.auth.server.identity.value\u{ff1a}Sesame", &["full-width", "no = follows"]),
        ("//nacos.core.auth.enabled=true\n ; server.port=1", &["line 1: ignored like a", "line 2: ignored like a"]),
        ("\u{3000}#nacos.core.auth.enabled=true", &[]),
        ("server.tomcat.basedir=D:\\nacos\\\nnacos.core.auth.enabled=true", &["line 2: this is no property"]),
        ("nacos:\n  auth: true\nSesame==", &["line 1, 2, 3: ignored"]),
        ("server.ssl.enabled=true\nserver.ssl.key-store=a.jks", &["TLS needs PEM files"]),
        ("nacos.remote.server.rpc.tls.enableTls=false\nnacos.console.ui.enabled=true\ndb.num=1", &[]),
        ("nacos.console.ui.enabled=false", &["always served"]),
        ("spring.sql.init.platform=${PLATFORM:mysql}\ndb.url.0=${NOT_SET}", &["reads no database"]),
        ("ours=7\nnacre.commit.queue-len=${ours}", &[]),
    ];
    for (file, warnings) in cases {
        let config = load(file, &[]).unwrap();
        assert_warns(&config, warnings);
        assert!(!config.auth.enabled && config.port == 8848 && !format!("{config:?}").contains("Sesame"), "{file}");
    }
    for (line, cause) in [("server.port=1 # ours", "a line of its own"), ("nacos.member.list=a\u{ff0c}b", "full-width")]
    {
        assert!(load(line, &[]).unwrap_err().contains(cause), "{line}");
    }
}

#[test]
fn a_secret_on_a_wrapped_line_is_never_shown() {
    let password = "nacre.auth.admin.password";
    for (file, message) in [
        (format!("{password}=open\nSesame_1.a"), "line 2: ignored"),
        (format!("{password}=open\\ \nSesame_1=a\nSesame.2=b"), "line 2, 3: ignored"),
        (format!("{password}=\nnacos.Sesame"), "line 2: ignored"),
        (format!("{password}=\nnacre.Sesame"), "line 2: ignored"),
        (format!("{KEY}=AAAA\ndbSesame=="), "line 2: ignored"),
        ("#db.password=open\ntlsSesame_1".to_owned(), "line 2: ignored"),
        (format!("{password}\\\nSesame"), "= must follow the name"),
        (format!("server.port=1\\\n{password}=Sesame"), "needs a line of its own"),
        ("nacre.data-dir=D:\\data\\\ndb.password.0 = Sesame".to_owned(), "needs a line of its own"),
        (format!("server.port=${{none}} {KEY}=Sesame"), "is not set anywhere"),
        (format!("{password}=open\\\n  Sesame\nnacos.core.auth.enable=true"), "nacos.core.auth.enable ("),
    ] {
        let output = nacre(home_with(&file).path(), &["--check-config"], &[]);
        let said = stdout(&output).to_owned() + &String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(message) && !said.contains("Sesame"), "{file}\n{said}");
    }
}

#[test]
fn the_check_and_the_start_say_what_is_in_effect() {
    let home = home_with("nacos.core.auth.enable=true\ndb.num=1\nnacre.log.files=false\n");
    fs::write(home.path().join("conf/cluster.conf.txt"), "").unwrap();
    let output = nacre(home.path(), &["--check-config"], &[]);
    let checked = stdout(&output);
    let summary = "\n# members: none, the node runs alone\n# logins: off\n# callers: only this machine\n# TLS: off\n";
    assert!(checked.contains(summary), "{checked}");
    assert!(checked.contains("needs them: db.num\n") && checked.contains("cluster.conf.txt is ignored"), "{checked}");
    assert!(stdout(&nacre(home.path(), &["--check-config", "--home", "typo"], &[])).contains("typo doesn't exist"));
    let mut node =
        command(home.path(), &["--bind", "127.0.0.1", "--port", "0"]).stderr(Stdio::piped()).spawn().unwrap();
    let mut log = String::new();
    for line in BufReader::new(node.stderr.take().unwrap()).lines().map_while(Result::ok) {
        log.push_str(&line);
        if line.contains("authentication is off") {
            break;
        }
    }
    node.kill().and_then(|()| node.wait()).unwrap();
    assert!(log.contains("is at http://127.0.0.1:") && log.contains("/nacos/ (TLS: off)"), "{log}");
    let warnings: Vec<&str> = checked.lines().filter_map(|line| line.strip_prefix("# warning: ")).collect();
    assert!(warnings.len() == 2 && warnings.iter().all(|warning| log.contains(warning)), "{warnings:?} {log}");
}

#[test]
fn init_writes_the_properties_file_once() {
    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("new/conf/application.properties");
    assert!(nacre(home.path(), &["init", "--home", "new"], &[]).status.success());
    assert_eq!(fs::read_to_string(&path).unwrap(), include_str!("../../conf/application.properties"));
    fs::write(&path, ON).unwrap();
    assert!(refusal(&nacre(home.path(), &["init"], &[("NACOS_HOME", "new")]), 1).contains("exists already"));
    assert_eq!(fs::read_to_string(&path).unwrap(), ON);
}

#[test]
fn settings_and_passwords_are_the_same_however_they_were_saved() {
    let home = home_with("");
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let properties =
        "# 端口\nnacre.data-dir=数据\nserver.ssl.certificate=a.pem\nserver.ssl.certificate-private-key=a.key\n";
    let files = [
        ("conf/application.properties", properties.to_owned()),
        ("conf/cluster.conf", "a:1\nb:2\n".to_owned()),
        ("a.pem", made.cert.pem().replace('\n', "\n  ")),
        ("a.key", made.signing_key.serialize_pem()),
    ];
    files.iter().for_each(|(name, text)| fs::write(home.path().join(name), text).unwrap());
    let plain = load_from(&home, &[]).unwrap();
    assert!(plain.data_dir.ends_with("数据") && plain.members.len() == 2 && plain.tls.certificate.is_some());
    for (name, text) in &files {
        for bytes in as_saved(text) {
            fs::write(home.path().join(name), &bytes).unwrap();
            assert_eq!(load_from(&home, &[]).as_ref(), Ok(&plain), "{name}: {bytes:?}");
        }
    }
    let utf16 = |text: &str| text.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<_>>();
    let utf32 = |text: &str| text.chars().flat_map(|c| u32::from(c).to_le_bytes()).collect::<Vec<_>>();
    for (name, text) in &files {
        // The last file is what the `>>` of PowerShell makes of a file in UTF-8.
        for bytes in [utf16(text), utf32(&format!("\u{feff}{text}")), [text.as_bytes(), &utf16("# a\r\n")].concat()] {
            fs::write(home.path().join(name), &bytes).unwrap();
            assert!(load_from(&home, &[]).unwrap_err().contains("without a byte order mark"), "{name}");
        }
        fs::write(home.path().join(name), text).unwrap();
    }
    assert!(settings::read_password(&*utf16("one\n")).unwrap_err().message().contains("without a byte order mark"));
    for bytes in as_saved("one 密码\n") {
        assert_eq!(settings::read_password(bytes.as_slice()).unwrap(), "one 密码");
    }
    assert!(settings::read_password(&b"\xc3\xdc\xc2\xeb"[..]).unwrap_err().message().contains("not UTF-8"));
    fs::write(home.path().join("conf/application.properties"), b"db.password=\xc3\xdc\nserver.port=7").unwrap();
    assert_eq!(load_from(&home, &[]).unwrap().port, 7);
}
