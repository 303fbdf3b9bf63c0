//! Tests of the settings for LDAP and OpenID Connect.

use super::*;

const ON: &str = "nacos.core.auth.enabled=true\nnacos.core.auth.system.type=LDAP,oidc\n\
    nacos.core.auth.plugin.oidc.issuer-uri=https://a\nnacos.core.auth.plugin.oidc.client-id=nacre\n";

#[test]
fn the_account_and_the_pattern_of_nacos_are_told_apart_in_any_order() {
    let account =
        "nacos.core.auth.ldap.userDn=cn=reader,${nacos.core.auth.ldap.basedc}\nnacos.plugin.auth.ldap.password=hush\n";
    let pattern = "nacos.core.auth.ldap.userdn=cn={0},dc=a\n";
    let read = |lines: &[&str]| {
        let config = load(&format!("{ON}{}", lines.concat())).unwrap();
        assert_eq!(config.warnings, [""; 0]);
        config.outside.ldap.unwrap()
    };
    for ldap in [read(&[account, pattern]), read(&[pattern, account])] {
        assert_eq!((&*ldap.reader, &ldap.pattern), ("cn=reader,dc=example,dc=org", &None));
        assert!(!format!("{ldap:?}").contains("hush"));
    }
    assert_eq!(read(&[pattern]).pattern.unwrap(), "cn={0},dc=a");
}

#[test]
fn a_wrong_value_only_stops_a_node_that_would_use_it() {
    for line in [
        "nacos.core.auth.ldap.url=ldap.example",
        "nacos.core.auth.ldap.url=ldap://a/dc=a",
        "nacos.core.auth.ldap.url=${UNSET}",
        "nacos.core.auth.ldap.userDn=cn=without-password",
        "nacos.core.auth.ldap.timeout=3s",
        "nacos.core.auth.ldap.filter.prefix=(uid",
        "nacre.auth.ldap.user-filter=(a=b",
        "nacre.auth.ldap.group-filter=(objectClass=*)",
        "nacre.auth.ldap.roles=shop:shop",
        "nacre.auth.ldap.roles=a:cn=a,dc=org,b:cn=b,dc=org",
        "nacos.plugin.auth.oidc.issuer-uri=sso.example",
        "nacos.plugin.auth.oidc.scope=profile",
        "nacre.auth.oidc.roles=shop",
        "nacre.auth.tls.trust=missing.pem",
    ] {
        let (name, _) = line.split_once('=').unwrap();
        assert!(refused(&format!("{ON}{line}")).contains(name), "{line}");
        for unused in ["nacos.core.auth.enabled=true", "nacos.core.auth.system.type=ldap,oidc"] {
            let warnings = load(&format!("{unused}\n{line}")).unwrap().warnings;
            assert!(warnings.iter().any(|text| text.starts_with(name) && text.contains("no effect")), "{warnings:?}");
        }
    }
}

#[test]
fn a_second_userdn_only_names_the_account_if_there_is_no_other() {
    for (first, reader) in [("nacos.core.auth.ldap.userDn=cn=a", "cn=a"), ("", "cn=b")] {
        let config =
            load(&format!("{ON}{first}\nnacos.core.auth.ldap.userdn=cn=b\nnacos.core.auth.ldap.password=x")).unwrap();
        assert_eq!(config.outside.ldap.unwrap().reader, reader);
        assert_eq!(config.warnings.is_empty(), first.is_empty());
    }
}
