//! Finds the source from which this command was installed. A new project gets onebox from the same
//! source, and never from a folder in cargo's cache, which other machines do not have.

use std::path::{Path, PathBuf};
use std::{env, fs};

use crate::release::Release;

/// The source of the crates of onebox.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// The repository that the user has cloned.
    Checkout(PathBuf),
    /// A revision in a remote repository.
    Git { url: String, revision: String },
    /// The files of a release, which the project gets a copy of.
    Release(Release),
    /// The published packages.
    Registry,
}

impl Origin {
    /// Returns the origin of this command, or its commit in the repository `url`.
    pub(crate) fn find(url: Option<&str>) -> Result<Origin, String> {
        if let Some(url) = url {
            return match commit() {
                "unknown" => Err("--git needs a commit, and this command was built without git; \
                                  write the revision into the project instead"
                    .to_owned()),
                commit => Ok(git(url, commit)),
            };
        }
        // The list can describe another command that this one has replaced.
        let is_own = |origin: &Origin| match origin {
            Origin::Git { revision, .. } => [revision, "unknown"].contains(&env!("ONEBOX_COMMIT")),
            Origin::Checkout(_) | Origin::Release(_) | Origin::Registry => false,
        };
        let installed = installed_packages().as_deref().and_then(installed_from_git);
        if let Some(origin) = installed.filter(is_own) {
            return Ok(origin);
        }
        if let Some(release) = installation().and_then(Release::at) {
            return Ok(Origin::Release(release));
        }
        let folder = env!("CARGO_MANIFEST_DIR");
        match checkout().filter(|_| !folder.contains("/git/checkouts/")) {
            Some(checkout) => Ok(Origin::Checkout(checkout)),
            None if !folder.ends_with("/crates/onebox-cli") => Ok(Origin::Registry),
            None => Err("cannot find the repository from which this command was built; name it \
                         with --git URL"
                .to_owned()),
        }
    }

    /// Returns the keys of a dependency on a crate of onebox.
    pub(crate) fn dependency(&self, name: &str) -> String {
        // A JSON string is also a TOML string.
        let quoted = |text: &str| serde_json::Value::from(text);
        match self {
            Origin::Checkout(folder) => {
                format!("path = {}", quoted(&folder.join("crates").join(name).to_string_lossy()))
            }
            Origin::Git { url, revision } => {
                format!("git = {}, rev = {}", quoted(url), quoted(revision))
            }
            Origin::Release(_) => format!("path = \"vendor/onebox/crates/{name}\""),
            Origin::Registry => format!("version = {}", quoted(env!("CARGO_PKG_VERSION"))),
        }
    }
}

/// Returns the repository from which this command was built, if it still exists.
pub(crate) fn checkout() -> Option<PathBuf> {
    let checkout = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2)?;
    checkout.join("crates/onebox/Cargo.toml").exists().then(|| checkout.to_owned())
}

/// Returns the commit from which this command was built, or `unknown`.
pub(crate) fn commit() -> &'static str {
    env!("ONEBOX_COMMIT").trim_end_matches("-modified")
}

/// Returns the folder that has this command in its folder `bin`.
fn installation() -> Option<PathBuf> {
    let command = env::current_exe().and_then(fs::canonicalize).ok()?;
    command.ancestors().nth(2).map(Path::to_owned)
}

fn git(url: &str, revision: &str) -> Origin {
    Origin::Git { url: url.to_owned(), revision: revision.to_owned() }
}

/// Reads the list that `cargo install` keeps beside the folder `bin`.
fn installed_packages() -> Option<String> {
    fs::read_to_string(installation()?.join(".crates.toml")).ok()
}

/// Parses a line such as `"onebox-cli 0.2.0 (git+URL?branch=main#COMMIT)" = ["onebox"]`.
fn installed_from_git(packages: &str) -> Option<Origin> {
    let start = concat!("\"onebox-cli ", env!("CARGO_PKG_VERSION"), " (git+");
    let source = packages.lines().find_map(|line| line.strip_prefix(start))?.split(")\"").next()?;
    let (url, revision) = source.rsplit_once('#')?;
    Some(git(url.split('?').next()?, revision))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_from_git_names_its_revision() {
        let version = env!("CARGO_PKG_VERSION");
        let list =
            |source: &str| format!("[v1]\n\"onebox-cli {version} ({source})\" = [\"onebox\"]");
        for source in ["git+ssh://git@host/onebox#0a1b", "git+ssh://git@host/onebox?tag=v2#0a1b"] {
            let origin = installed_from_git(&list(source)).expect("the source is a repository");
            assert_eq!(
                origin.dependency("onebox"),
                r#"git = "ssh://git@host/onebox", rev = "0a1b""#
            );
        }
        assert_eq!(installed_from_git(&list("path+file:///onebox/crates/onebox-cli")), None);
    }
}
