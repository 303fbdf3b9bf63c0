//! Names the data and settings of a Nacos server in whose place this node starts, because nacre doesn't read them.

use std::path::Path;

use crate::os::files::Identity;

/// The home folder in the container image of Nacos. Compose files mount their volumes below it.
pub(super) const IMAGE_HOME: &str = "/home/nacos";
/// Nacos keeps its embedded database, or its copies of an external one, in these parts of its data folder.
const DATA_OF_NACOS: [&str; 3] = ["derby-data", "config-data", "tenant-config-data"];

/// Whether `used` is the folder `volume` or lies in it, perhaps by a link or a second mount.
fn is_within(used: &Path, volume: &Path) -> bool {
    used.ancestors().any(|folder| Identity::at(folder) == Identity::at(volume))
}

/// Returns the warnings for a node with these folders.
pub(super) fn warnings(home: &Path, data_dir: &Path, image_home: &Path) -> Vec<String> {
    let mut warnings = Vec::new();
    let settings = "its settings have no effect, also those for logins. This node reads";
    for (name, used, effect) in [
        ("conf", home.join("conf"), settings),
        ("init.d", home.join("conf"), settings),
        ("data", data_dir.to_owned(), "nothing is stored there. This node keeps its data in"),
    ] {
        let volume = image_home.join(name);
        if volume.is_dir() && !is_within(&used, &volume) && home != image_home {
            let (volume, used, image_home) = (volume.display(), used.display(), image_home.display());
            warnings.push(format!(
                "{volume} is not used, so {effect} {used}. Mount the volume there, or set NACOS_HOME={image_home}"
            ));
        }
    }
    let mut folders = vec![data_dir.to_owned(), home.join("data"), image_home.join("data")];
    folders.sort();
    folders.dedup();
    for folder in folders {
        if let Some(found) = DATA_OF_NACOS.iter().map(|name| folder.join(name)).find(|path| path.is_dir()) {
            warnings.push(format!(
                "{} has data of Nacos, which nacre doesn't read: clients get \"not found\" for these configurations \
                 unless `nacre migrate` has copied them from the running Nacos. After that, move that folder away",
                found.display()
            ));
        }
    }
    warnings
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn what_nacos_has_left_is_named_unless_it_is_in_use() {
        for (existing, home, data, named) in [
            (&["own/data", "image"][..], "own", "own/data", &[][..]),
            (&["own/data/derby-data", "own/data/config-data"], "own", "own/data", &["own/data/derby-data"]),
            (&["own/data/derby-data"], "own", "disk", &["own/data/derby-data"]),
            (
                &["image/conf", "image/init.d", "image/data"],
                "own",
                "own/data",
                &["image/conf", "image/init.d", "image/data"],
            ),
            (&["image/conf", "image/data"], "own", "image/data/nacre", &["image/conf"]),
            (&["image/conf", "image/data/derby-data"], "image", "image/data", &["image/data/derby-data"]),
        ] {
            let root = tempfile::tempdir().unwrap();
            let at = |name: &str| root.path().join(name);
            existing.iter().for_each(|name| fs::create_dir_all(at(name)).unwrap());
            let found = warnings(&at(home), &at(data), &at("image"));
            assert_eq!(found.len(), named.len(), "{found:?}");
            for (warning, name) in found.iter().zip(named) {
                assert!(warning.starts_with(at(name).to_str().unwrap()), "{warning}");
            }
        }
    }
}
