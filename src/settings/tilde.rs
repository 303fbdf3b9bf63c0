//! Reads `~` at the beginning of a folder's setting as the home folder of the user, as a shell does.
//!
//! No shell sees a properties file, a unit of systemd or `--data-dir=~/data`. Releases up to 0.3.0 made a folder with the
//! name `~` then. If such a folder exists, it stays in use, because it has the data.

use std::path::{Path, PathBuf};

/// Returns the path that the setting `given` stands for. A relative one is below `base`. The error text says which paths
/// are allowed.
pub(crate) fn resolve(base: &Path, given: &Path) -> Result<PathBuf, String> {
    let literal = base.join(given);
    if !has_tilde(given) || literal.exists() {
        return Ok(literal);
    }
    let rest = given.strip_prefix("~").map_err(|_| "a full path, because only `~/` stands for a user's folder")?;
    let user_home = std::env::home_dir().filter(|home| home.is_absolute());
    Ok(user_home.ok_or("a full path, because this user has no home folder for `~`")?.join(rest))
}

/// Like [`resolve`], but adds a warning if the result is a folder with `~` in its name.
pub(super) fn resolve_and_warn(base: &Path, given: &Path, warnings: &mut Vec<String>) -> Result<PathBuf, String> {
    let path = resolve(base, given)?;
    if has_tilde(given) && path == base.join(given) {
        let (given, path) = (given.display(), std::path::absolute(&path).unwrap_or_default());
        warnings.push(format!(
            "{given} stands for {}, because that folder exists; stop the node and move it to the home folder of the user",
            path.display()
        ));
    }
    Ok(path)
}

fn has_tilde(given: &Path) -> bool {
    given.as_os_str().as_encoded_bytes().starts_with(b"~")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tilde_is_the_home_of_the_user_unless_data_lie_below_that_name() {
        let (folder, user) = (tempfile::tempdir().unwrap(), std::env::home_dir().unwrap());
        let base = folder.path();
        std::fs::create_dir_all(base.join("~/old")).unwrap();
        for (given, expected, warns) in [
            ("~/new", Some(user.join("new")), false),
            ("~/old", Some(base.join("~/old")), true),
            ("./~/new", Some(base.join("~/new")), false),
            ("a/~", Some(base.join("a/~")), false),
            ("/a", Some("/a".into()), false),
            ("~other/new", None, false),
        ] {
            let mut warnings = Vec::new();
            let path = resolve_and_warn(base, Path::new(given), &mut warnings).ok();
            assert_eq!((path, !warnings.is_empty()), (expected, warns), "{given}");
        }
    }
}
