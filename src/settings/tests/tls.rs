use rcgen::generate_simple_self_signed;

use super::*;

const FILES: &str = "server.ssl.certificate=a.pem\nserver.ssl.certificate-private-key=a.key\n";

/// Creates a home folder with a certificate and its key, and with a second key.
fn home_with_files(properties: &str) -> TempDir {
    let home = home_with(properties);
    let [a, b] = ["a", "b"].map(|name| generate_simple_self_signed([name.to_owned()]).unwrap());
    fs::write(home.path().join("a.pem"), a.cert.pem() + &b.cert.pem()).unwrap();
    fs::write(home.path().join("a.key"), a.signing_key.serialize_pem()).unwrap();
    fs::write(home.path().join("b.key"), b.signing_key.serialize_pem()).unwrap();
    home
}

#[test]
fn a_renewed_certificate_is_a_change_although_the_file_has_the_same_name() {
    let home = home_with_files(FILES);
    let first = Config::load(&flags(&home), []).unwrap();
    assert_eq!(first.tls.certificate.as_ref().map(|certificate| certificate.cert.len()), Some(2));
    assert!(!first.tls.is_required && load("").unwrap().tls.certificate.is_none());
    assert!(diff(&first, &Config::load(&flags(&home), []).unwrap()).is_empty());
    // Replace the contents of the files, but not their names.
    let renewed = home_with_files("");
    for name in ["a.pem", "a.key"] {
        fs::copy(renewed.path().join(name), home.path().join(name)).unwrap();
    }
    let second = Config::load(&flags(&home), []).unwrap();
    assert_eq!(diff(&first, &second).live, ["server.ssl.certificate"]);
    let mut taken = first;
    taken.take_live(second.clone());
    assert!(diff(&taken, &second).is_empty());
}

#[test]
fn wrong_certificates_and_keys_are_refused() {
    let refused = |properties: &str| {
        let home = home_with_files(properties);
        fs::write(home.path().join("damaged"), "-----BEGIN CERTIFICATE-----\n").unwrap();
        refused_in(&home)
    };
    let cases = [
        ("server.ssl.certificate=none.pem", "a PEM file with a certificate, but it can't be read: No such file"),
        ("server.ssl.certificate=a.key", "a PEM file with a certificate, but it has none"),
        ("server.ssl.certificate=damaged", "a PEM file with a certificate, but it is damaged"),
        ("server.ssl.certificate=a.pem", "the PEM file with the private key of the certificate"),
        ("nacre.tls.required=true", "a PEM file, because other properties about TLS are set"),
    ];
    for (line, allowed) in cases {
        let error = refused(line);
        assert!(
            error.starts_with("server.ssl.certificate") && error.contains(&format!("must be {allowed}")),
            "{error}"
        );
    }
    let with_key = |key: &str| {
        refused(&format!("server.ssl.certificate=a.pem\nserver.ssl.certificate-private-key={key}"))
            .replace("server.ssl.certificate-private-key", "KEY")
    };
    assert_eq!(
        with_key("b.key"),
        "KEY=b.key (from FILE line 2): must be the key of the certificate in server.ssl.certificate"
    );
    assert!(with_key("a.pem").contains("a private key without a password, but it has none"));
}

#[test]
fn a_joined_certificate_is_read_or_gets_a_warning() {
    let home = home_with_files(FILES);
    let file = home.path().join("a.pem");
    let chain = fs::read_to_string(&file).unwrap();
    let (first, second) = chain.split_at(chain.rfind("-----BEGIN").unwrap());
    for (rest, count, warns) in [
        (second.to_owned(), 2, false),
        (format!(" \u{feff}{second}"), 2, false),
        (format!("\n{second}").replace('\n', "\n# "), 1, false),
        (format!("\n{}", second.replace("CERTIFICATE", "TRUSTED CERTIFICATE")), 1, true),
        (format!("\n{}", &second[1..]), 1, true),
    ] {
        fs::write(&file, format!("{}{rest}", first.trim_end())).unwrap();
        let config = Config::load(&flags(&home), []).unwrap();
        assert_eq!(config.tls.chain().unwrap().len(), count, "{rest}");
        assert_eq!(config.warnings.concat().contains("only 1 of the 2 certificates"), warns, "{rest}");
    }
}

#[test]
fn a_demand_of_nacos_stops_the_start_until_the_operator_has_decided() {
    let members = "nacos.member.list=127.0.0.1:1,127.0.0.1:2";
    for (properties, remedy) in [
        ("server.ssl.enabled=true", Some("nacre.tls.required=false")),
        ("server.ssl.key-store=a.p12", Some("nacre.tls.required=false")),
        ("server.ssl.key-store=a.p12\nserver.ssl.client-auth=need\nserver.ssl.enabled=false", None),
        ("nacos.remote.server.rpc.tls.enable=true", None),
        ("nacos.remote.server.rpc.tls.compatibility=false", Some("nacre.tls.required=false")),
        ("nacos.remote.server.rpc.tls.compatibility=false\nnacos.remote.server.rpc.tls.enable=false", None),
        ("server.ssl.client-auth=want", None),
        ("server.ssl.client-auth=NEED", Some("nacos.core.auth.enabled=true")),
        ("nacos.remote.server.rpc.tls.mutual-auth-enable=true", Some("nacos.core.auth.enabled=true")),
        ("nacos.remote.peer.rpc.tls.compatibility=false", None),
        (
            &format!("nacos.remote.peer.rpc.tls.compatibility=false\n{members}"),
            Some("nacre.cluster.tls.required=false"),
        ),
    ] {
        let fault = load(properties).unwrap().check_demands().err();
        assert_eq!(fault.map(|error| error.message().contains("line 1)")), remedy.map(|_| true), "{properties}");
        load(&format!("{properties}\n{}", remedy.unwrap_or_default())).unwrap().check_demands().unwrap();
    }
}
