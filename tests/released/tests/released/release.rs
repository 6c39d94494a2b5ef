//! The pinned releases, and their frozen files.

use std::path::{Path, PathBuf};
use std::{fmt, fs};

use onebox_service::Format;

#[derive(Clone, Copy)]
pub(crate) struct Release {
    /// The name of its folder.
    pub(crate) commit: &'static str,
    /// The newest format of the release, which its fixtures have.
    pub(crate) format: Format,
    /// The fixtures of Rust services with a backup and an archive that are not encrypted, each
    /// with a number that the entries of its backup exceed.
    pub(crate) copied: &'static [(&'static str, usize)],
    /// Fixtures, each with one of its data directories.
    pub(crate) directories: &'static [(&'static str, &'static str)],
}

pub(crate) const R9932910: Release =
    Release { commit: "9932910", format: Format(1), copied: &[], directories: &[] };
pub(crate) const E124071: Release = Release {
    commit: "e124071",
    format: Format::V3,
    copied: &[("partitions", 100)],
    directories: &[("plain", "data"), ("encrypted", "data"), ("partitions", "mirror")],
};
pub(crate) const A8F1F152: Release = Release {
    commit: "a8f1f152",
    format: Format::V4,
    copied: &[("waiting", 80)],
    directories: &[("waiting", "data"), ("encrypted", "data"), ("placed", "node-1")],
};
pub(crate) const R226E0D70: Release = Release {
    commit: "226e0d70",
    format: Format::V5,
    copied: &[("waiting", 80), ("sealed", 40)],
    directories: &[
        ("sealed", "data"),
        ("encrypted", "data"),
        ("staging", "data"),
        ("placed", "node-1"),
    ],
};
pub(crate) const F01E182C: Release = Release {
    commit: "f01e182c",
    format: Format::V6,
    copied: &[("node", 40)],
    directories: &[("node", "data"), ("copy", "data"), ("pushed", "data"), ("cluster", "node-1")],
};

/// Turns functions that take a [`Release`] into tests `COMMIT::FUNCTION`, for one release and for
/// each later one. A commit that begins with a digit has the prefix `r`.
macro_rules! tests_since {
    (e124071: $($tests:tt)*) => {
        crate::release::tests_of!(e124071 E124071: $($tests)*);
        tests_since!(a8f1f152: $($tests)*);
    };
    (a8f1f152: $($tests:tt)*) => {
        crate::release::tests_of!(a8f1f152 A8F1F152: $($tests)*);
        tests_since!(r226e0d70: $($tests)*);
    };
    (r226e0d70: $($tests:tt)*) => {
        crate::release::tests_of!(r226e0d70 R226E0D70: $($tests)*);
        tests_since!(f01e182c: $($tests)*);
    };
    (f01e182c: $($tests:tt)*) => {
        crate::release::tests_of!(f01e182c F01E182C: $($tests)*);
    };
}
pub(crate) use tests_since;

/// Like [`tests_since`], for one release.
macro_rules! tests_of {
    ($module:ident $release:ident: $($(#[$attribute:meta])* $test:ident,)*) => {
        mod $module {
            $(#[test] $(#[$attribute])* fn $test() { super::$test(crate::release::$release); })*
        }
    };
}
pub(crate) use tests_of;

impl Release {
    /// Returns the path of a frozen file.
    pub(crate) fn frozen(self, name: &str) -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join(self.commit).join("frozen").join(name)
    }

    /// Returns the lines of a frozen list, without its comments.
    pub(crate) fn list(self, name: &str) -> Vec<String> {
        let text = fs::read_to_string(self.frozen("lists").join(name)).expect("the list exists");
        text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }

    /// Fails with each part of the release that this build lacks.
    #[track_caller]
    pub(crate) fn assert_nothing_is_gone(self, gone: &[String]) {
        assert!(gone.is_empty(), "this build breaks programs of {self}:\n  {}", gone.join("\n  "));
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.commit)
    }
}
