use super::*;

const MYSQL: &str = "CREATE TABLE `config_info` (`id` bigint, `data_id` varchar(9), `content` text, KEY k (id));\n";
const POSTGRES: &str = "CREATE TABLE public.config_info (id bigserial, data_id varchar(9), content text);\n";

fn read(bytes: &[u8]) -> Result<Dump> {
    super::read(bytes, None)
}

/// Returns `DATAID=TEXT` for each configuration, or the error.
fn outcome(dump: impl AsRef<[u8]>) -> String {
    match read(dump.as_ref()) {
        Ok(dump) => dump.texts.iter().map(|row| format!("{}={}", row.data_id, row.text)).collect::<Vec<_>>().join(" "),
        Err(error) => error.to_string(),
    }
}

#[test]
fn constants_have_the_bytes_that_the_database_stores() {
    let cases = [
        (MYSQL, r#"'\0\'\"\b\n\r\t\Z\\\%\_\q'"#, "\0'\"\x08\n\r\t\x1a\\\\%\\_q"),
        (MYSQL, r#""a""b'c" 'd''e'"#, "a\"b'cd'e"),
        (MYSQL, "'a\r\nb\rc\\\r\nd'", "a\nb\rc\nd"),
        (MYSQL, "'-- a; /* b */ # c'", "-- a; /* b */ # c"),
        (MYSQL, "0xE59586", "商"),
        (MYSQL, "_utf8mb4 X'e59586'", "商"),
        (MYSQL, "_binary 'a'", "a"),
        (MYSQL, "N'\u{feff}a'", "\u{feff}a"),
        (MYSQL, "/* a */ 12 # b\n", "12"),
        (POSTGRES, "'a\\n''\r\n\\'", "a\\n'\r\n\\"),
        (POSTGRES, r"E'\n\'\101\x41\u5546\ud83d\ude00\v'", "\n'AA商😀v"),
        (POSTGRES, "$a$ $$ '; $a$", " $$ '; "),
        (POSTGRES, "/* /* a */ ' */ 'b'::text", "b"),
    ];
    for (table, constant, text) in cases {
        let dump = format!("{table}INSERT INTO config_info VALUES (1, 'a', {constant});");
        assert_eq!(outcome(&dump), format!("a={text}"), "{dump}");
    }
}

#[test]
fn statements_have_the_effect_that_they_have_in_the_database() {
    let cases = [
        ("INSERT config_info (content, data_id, md5) VALUE ('z', 'c', MD5(CONCAT('a', ')')));", "a=x b=y c=z"),
        ("REPLACE INTO config_info VALUES (1, 'c', 'z');", "b=y c=z"),
        ("INSERT IGNORE INTO config_info VALUES (1, 'c', 'z'), (NULL, 'd', 'z');", "a=x b=y d=z"),
        ("INSERT INTO config_info VALUES (1, 'c', 'z') ON CONFLICT (id) DO NOTHING;", "a=x b=y"),
        ("INSERT INTO config_info VALUES (3, 'c', 'z') ON DUPLICATE KEY UPDATE id = 1, md5 = 2;", "a=x b=y c=z"),
        ("UPDATE config_info SET content = REPLACE(content, 'x', 'xx'), md5 = '' WHERE id = 1;", "a=xx b=y"),
        ("UPDATE config_info SET content = 'z' WHERE id = 2 AND `data_id` = 'b';", "a=x b=z"),
        ("UPDATE config_info SET md5 = MD5(content) WHERE id > 0;", "a=x b=y"),
        ("DELETE FROM config_info WHERE data_id = 'a';", "b=y"),
        ("DELETE FROM config_info;", ""),
        ("TRUNCATE TABLE config_info; DELETE FROM config_info WHERE id IN (1);", ""),
        ("DROP TABLE IF EXISTS other, config_info;", ""),
        ("USE shop\nDROP TABLE config_info; UPDATE tenant_info SET id = id + 1;", "a=x b=y"),
        (
            "ALTER TABLE config_info ADD e text, ADD KEY (e); INSERT config_info VALUES (3, 'c', 'z', '');",
            "a=x b=y c=z",
        ),
        ("/*!40000 ALTER TABLE config_info ENABLE KEYS */; /*!40000 DELETE FROM config_info WHERE id=1 */;", "b=y"),
        ("/*M!999999\\- sandbox */ --x'\n# '\r\n\u{feff}LOCK TABLES config_info WRITE;", "a=x b=y"),
        ("DELIMITER $$\nCREATE PROCEDURE p() BEGIN SELECT 1; TRUNCATE config_info; END$$\nDELIMITER ;", "a=x b=y"),
        ("SET sql_mode = 'NO_BACKSLASH_ESCAPES'; UPDATE config_info SET content = '\\';", "a=\\ b=\\"),
        ("INSERT INTO his_config_info SELECT * FROM config_info;", "a=x b=y"),
    ];
    for (statement, expected) in cases {
        let dump = format!("{MYSQL}INSERT INTO config_info VALUES (1,'a','x'),(2,'b','y');\n{statement}");
        assert_eq!(outcome(&dump), expected, "{statement}");
    }
}

#[test]
fn what_is_not_certain_is_refused_with_its_line() {
    let cases: [(&[u8], &str); 18] = [
        (b"INSERT INTO config_info VALUES (2, 'b', CONCAT('secret', 'a'));", "content of config_info is computed"),
        (b"INSERT INTO config_info VALUES (2, 'b', 'secret' + 1);", "is computed"),
        (b"INSERT INTO config_info VALUES (2, 'b', NULL);", "has no value"),
        (b"INSERT INTO config_info VALUES (2, 'secret');", "2 values for 3 columns"),
        (b"INSERT INTO config_info VALUES (1, 'b', 'secret');", "the key of the one in line 2"),
        (b"INSERT INTO config_info VALUES (2, 'b', 'secret \xC9\xCC');", "GBK"),
        (b"INSERT INTO config_info VALUES (2, 'b', 'secret \xD5\\');", "GBK"),
        (b"INSERT INTO config_info VALUES (2, 'b', 'secret", "cut off"),
        (b"INSERT INTO config_info VALUES (2, 'b', 'secret')", "cut off"),
        (b"/* secret", "cut off"),
        (b"BEGIN;", "no COMMIT"),
        (b"ROLLBACK;", "can't tell"),
        (b"INSERT INTO config_info SELECT * FROM other;", "can't tell"),
        (b"UPDATE config_info SET content = 'secret' WHERE id = 1 OR id = 2;", "can't tell"),
        (b"UPDATE other JOIN config_info SET content = 'secret';", "can't tell"),
        (b"LOAD DATA INFILE 'secret' INTO TABLE config_info;", "can't tell"),
        (b"ALTER TABLE config_info ADD e text FIRST; INSERT config_info VALUES (0, 2, 'b', '');", "has to name them"),
        (b"INSERT INTO zoo.users VALUES (1); INSERT two.config_info (data_id) VALUES ('b');", "two databases"),
    ];
    for (statement, expected) in cases {
        let error = outcome([MYSQL.as_bytes(), b"INSERT INTO config_info VALUES (1, 'a', 'x');\n", statement].concat());
        assert!(error.starts_with("line 3: ") && error.contains(expected), "{expected}: {error}");
        assert!(!error.contains("secret"), "{error}");
    }
}

#[test]
fn a_dump_has_to_end_as_its_header_promises() {
    let cases = [
        ("-- MySQL dump 10.13\n", "-- Dump completed on"),
        ("/*!40101 SET @OLD_SQL_MODE=@@SQL_MODE */;\n", "/*!40101 SET SQL_MODE=@OLD_SQL_MODE */;"),
        ("-- PostgreSQL database dump\nSET statement_timeout = 0;", "-- PostgreSQL database dump complete"),
        ("/* Navicat Premium Data Transfer */ SET FOREIGN_KEY_CHECKS = 0;\n", "SET FOREIGN_KEY_CHECKS = 1;"),
    ];
    for (header, trailer) in cases {
        let dump = format!("{header}{MYSQL}INSERT INTO config_info VALUES (1, 'a', 'x');\n");
        assert!(outcome(&dump).starts_with("line 3: the dump is cut off"), "{header}");
        assert_eq!(outcome(dump + trailer), "a=x");
    }
}

#[test]
fn all_tables_of_nacos_are_read_without_their_definitions() {
    let dump = "\\connect nacos\n\
        CREATE FUNCTION f() RETURNS void AS $$ DELETE FROM config_info; $$ LANGUAGE sql;\n\
        COPY public.other (a) FROM stdin;\n';\n\\.\n\
        COPY public.config_info FROM stdin;\r\n\
        1\ta\tG\tx\\n\\\\\t\\N\t\\N\t\\N\t\\N\t\\N\tshop\tdev\tabout\t\t\\N\tyaml\t\\N\r\n\\.\r\n\
        INSERT INTO config_tags_relation VALUES (1, 't', '', 'a', 'G', 'dev', 1), (1, 'u', '', 'a', 'G', 'dev', 2);\n\
        INSERT INTO \"tenant_info\" OVERRIDING SYSTEM VALUE VALUES (1, '1', 'dev', 'Dev', NULL, 'nacos', 0, 0);\n\
        INSERT INTO users VALUES ('nacos', 'secret', TRUE);\n\
        INSERT INTO config_info_beta VALUES (1);\n\
        \\connect shop\nINSERT INTO users VALUES ('customer', 'secret', TRUE);";
    let details = [("config_tags", "t,u"), ("appName", "shop"), ("desc", "about")];
    let expected = Dump {
        gap: None,
        has_encrypted_keys: false,
        texts: vec![Dumped {
            modified: None,
            line: 7,
            namespace: "dev".into(),
            group: "G".into(),
            data_id: "a".into(),
            text: "x\n\\".into(),
            kind: Some("yaml".into()),
            details: details.map(|(name, value)| (name, value.into())).into(),
        }],
        namespaces: vec![DumpedNamespace { id: "dev".into(), name: "Dev".into(), description: String::new() }],
        users: vec!["nacos".into()],
        left_out: vec![
            "The beta texts in the table config_info_beta are not taken.".into(),
            "Routines and triggers that name config_info are not run. The first is in line 2.".into(),
        ],
    };
    assert_eq!(read(dump.as_bytes()), Ok(expected));
}

#[test]
fn only_sql_with_the_table_is_a_dump() {
    let utf16: Vec<u8> = format!("\u{feff}{MYSQL}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(is_dump(MYSQL.as_bytes()) && is_dump(b"\xEF\xBB\xBF-- a\nuse a\nTRUNCATE CONFIG_INFO;") && is_dump(&utf16));
    assert!(outcome(utf16).contains("UTF-16"));
    for other in ["", "PK\x03\x04 config_info", "select: a FROM config_info", "DROP TABLE sys_config_info;"] {
        assert!(!is_dump(other.as_bytes()), "{other}");
    }
}

#[test]
fn a_small_dump_cannot_ask_for_much_work() {
    let update = format!("UPDATE config_info SET content = REPLACE(content, 'x', '{}');", "x".repeat(1000));
    let growing = format!("{MYSQL}INSERT INTO config_info VALUES (1, 'a', 'x');{}", update.repeat(9));
    assert!(outcome(growing).contains("too much work"));
    let (open, close) = ("(".repeat(50_000), ")".repeat(50_000));
    assert_eq!(outcome(format!("INSERT config_info (md5, data_id, content) VALUES ({open}{close}, 'a', 'x');")), "a=x");
}

#[test]
fn any_text_survives_each_way_of_writing_it_and_no_cut_shortens_it() {
    const PIECES: [&str; 16] =
        ["'", "\"", "`", "\\", "\n", "\r", "\t", ";", "--", "/*", "*/", "#", "$$", "\\.", "n", "商"];
    let mut random = fastrand::Rng::with_seed(43);
    for _ in 0..100 {
        let text: String = (0..random.usize(..12)).map(|_| PIECES[random.usize(..PIECES.len())]).collect();
        let escaped = text.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r").replace('\t', "\\t");
        let insert = "INSERT INTO config_info VALUES (1, 'a', ";
        for dump in [
            format!("{MYSQL}{insert}'{}');", escaped.replace('\'', "\\'")),
            format!("{POSTGRES}{insert}'{}');", text.replace('\'', "''")),
            format!("{POSTGRES}{insert}E'{}');", escaped.replace('\'', "''")),
            format!("{POSTGRES}COPY config_info FROM stdin;\n1\ta\t{escaped}\n\\."),
        ] {
            assert_eq!(outcome(&dump), format!("a={text}"), "{dump}");
            let cut = random.usize(dump.find('\n').unwrap() + 2..dump.len());
            assert!(outcome(&dump.as_bytes()[..cut]).contains("cut off"), "{dump} at {cut}");
        }
    }
}

#[test]
fn the_md5_decides_an_open_dialect_and_else_the_user() {
    let row = |name: &str, constant: &str, text: &str| {
        let md5 = crate::model::configuration::Text::of(text.as_bytes()).md5.hex();
        format!("INSERT INTO config_info (data_id, content, md5) VALUES ('{name}', '{constant}', '{md5}');\n")
    };
    let (stale, plain) = (row("b", r"D:\temp", "edited"), row("c", "x", "x"));
    assert_eq!(outcome(row("a", r"1\n2", r"1\n2") + &stale), r"a=1\n2 b=D:\temp");
    assert_eq!(outcome(row("a", r"1\n2", "1\n2") + &stale), "a=1\n2 b=D:\temp");
    assert_eq!(outcome(row("a", "1\r\n2", "1\r\n2")), "a=1\r\n2");
    assert_eq!(outcome(row("a", "1\r\n2", "edited")), "a=1\n2");
    assert_eq!(outcome(row("a", r"D:\", "edited")), r"a=D:\", "only one reading is SQL");
    assert!(outcome(plain + &stale).starts_with("line 2: the dump doesn't say"));
    assert!(outcome(row("a", r"1\n", "1\n") + &row("b", r"2\n", r"2\n")).contains("--dialect"));
    for (dialect, line, text) in [
        (Dialect::Mysql, "SET NAMES utf8mb4;", "D:\temp"),
        (Dialect::Standard, "SET standard_conforming_strings = on;", r"D:\temp"),
    ] {
        assert_eq!(super::read(stale.as_bytes(), Some(dialect)).unwrap().texts[0].text, text);
        assert_eq!(outcome([line, &stale].concat()), format!("b={text}"));
    }
}
