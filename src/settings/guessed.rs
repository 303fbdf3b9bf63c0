//! Finds the setting that somebody means by a guessed name, such as `NACRE_PORT`, or by a variable of r-nacos.
//!
//! Such a name only gets a warning. If it took effect, an upgrade could change the home folder or the port of a node.

use super::auth::{CONSOLE_KEY, ENABLED_KEY, IDENTITY_KEY, TTL_KEY, TYPE_KEY};
use super::names::{self, VARIABLES, canonical};
use super::{DATA_DIR_KEY, MEMBERS_KEY, outside};

/// The guesses that a search by words would miss, for each setting. `BIND` stands for `NACRE_BIND` and `RNACOS_BIND`.
const GUESSES: [(&str, &str); 18] = [
    ("nacos.home", "HOME"),
    ("server.port", "PORT HTTP_PORT HTTP_CONSOLE_PORT"),
    ("server.address", "BIND ADDRESS HOST SDK_HOST CONSOLE_HOST"),
    ("nacos.server.ip", "IP RAFT_NODE_ADDR"),
    (DATA_DIR_KEY, "DATA CONFIG_DB_DIR"),
    (MEMBERS_KEY, "MEMBER MEMBERS CLUSTER_MEMBERS RAFT_JOIN_ADDR"),
    (ENABLED_KEY, "AUTH ENABLE_OPEN_API_AUTH"),
    (CONSOLE_KEY, "ENABLE_NO_AUTH_CONSOLE"),
    ("nacre.auth.admin.password", "INIT_ADMIN_PASSWORD"),
    (TTL_KEY, "API_LOGIN_TIMEOUT CONSOLE_LOGIN_TIMEOUT"),
    (IDENTITY_KEY, "CLUSTER_TOKEN"),
    (TYPE_KEY, "LDAP_ENABLE OAUTH2_ENABLE"),
    (outside::BASE_KEY, "LDAP_USER_BASE_DN"),
    (outside::GROUPS_KEY, "LDAP_USER_ADMIN_GROUP LDAP_USER_DEVELOPER_GROUP"),
    (outside::ISSUER_KEY, "OAUTH2_SERVER_URL"),
    (outside::CLIENT_KEY, "OAUTH2_CLIENT_ID"),
    (outside::SECRET_KEY, "OAUTH2_CLIENT_SECRET"),
    (outside::SCOPE_KEY, "OAUTH2_SCOPES"),
];

/// Returns the setting that `name` probably means. The first word of `name`, such as `NACRE`, doesn't matter.
pub(super) fn meant(name: &str) -> Option<&'static str> {
    let words: Vec<String> = name.split(['_', '.', '-']).skip(1).map(canonical).collect();
    let is_same = |other: &str| canonical(other) == words.concat();
    let listed = GUESSES.iter().find(|(_, guesses)| guesses.split(' ').any(is_same)).map(|(key, _)| *key);
    let of_image = VARIABLES.iter().find(|variable| is_same(variable.name.trim_start_matches("NACOS_")));
    let has_words = |known: &&str| words.iter().all(|word| has_word(known, word));
    let similar: Vec<_> = names::all().filter(has_words).collect();
    // A single word says too little if several settings have it, or if it is half of a term such as `max-bytes`.
    let is_clear = words.len() > 1 || matches!(*similar, [only] if !only.contains('-'));
    let shortest = similar.into_iter().min_by_key(|known| known.len()).filter(|_| is_clear);
    listed.or(of_image.map(|variable| variable.key)).or(shortest)
}

/// Whether the name of a property contains `word`. A long word may have one typing error.
fn has_word(property: &str, word: &str) -> bool {
    let is_near = |part| word.len() > 5 && strsim::osa_distance(part, word) == 1;
    canonical(property).contains(word) || property.split(['.', '-']).any(is_near)
}
