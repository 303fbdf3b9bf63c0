//! Guards the public Rust items of all releases, so that a program that was written against one keeps compiling.
//!
//! Each release has a generated list in `tests/released_api/`. A line of a list uses one item as such a program would:
//! it imports a path, calls a function from a wrapper with the released signature, builds a struct or a variant, or
//! demands the traits of a type. The check is that this file compiles, and each error shows the line of an item that is
//! missing or has changed. Nothing calls the wrappers, so the compiler generates no code for them.
//!
//! When a line fails, mend the library and never the list. A moved item keeps its old path by a hidden `pub use`, and a
//! new signature goes beside the released one. After a release, `make_list.py` in that folder writes the next list.
//!
//! The first release had items that the second one no longer has. `already_broken.txt` records them, and never grows.
//! The folder `behaviour` has the tests of released code that the program no longer runs.

#[cfg(test)]
#[path = "released_api/behaviour"]
mod behaviour {
    mod holders;
    mod lifetime;
}

/// Gives each line a scope of its own, so that all wrappers can have the same name.
macro_rules! item {
    ($($definition:tt)*) => {
        const _: () = { $($definition)* };
    };
}

/// Compiles the lists of these commits. Rustfmt doesn't follow `include!`, so each item stays on one line.
macro_rules! releases {
    ($($commit:literal),*) => {
        const LISTED: &[&str] = &[$($commit),*];

        #[allow(warnings, unused, deprecated, clippy::all, reason = "the lists are generated, and are never run")]
        mod lists {
            use nacre::*;

            $(include!(concat!("released_api/", $commit, ".rs"));)*
        }
    };
}

releases!("e449886", "850ce80", "07de555", "136ca71", "506a8ca", "70c3d18", "b7c709f", "474a746");

#[test]
fn every_release_has_a_list() {
    let lines = include_str!("upgrade/releases").lines().filter(|line| !line.starts_with('#'));
    let released: Vec<&str> = lines.filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(LISTED, released, "run tests/released_api/make_list.py COMMIT, and add the commit to `releases!`");
}
