//! The onebox that a TypeScript project names in its package.json. The project's
//! `deploy/install-onebox` installs that onebox for the image and for CI.

use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use crate::origin::{Origin, commit};
use crate::release::{NPM_PACKAGE, platform, platform_package};

/// The manifest of onebox's npm package, whose dependencies are the tools of a build.
const NPM_MANIFEST: &str = include_str!("../template/typescript/npm.json");

pub(crate) enum Pin {
    /// The npm packages of a release, in the project's folder `vendor`.
    Vendored,
    /// A commit. The URL is empty if the repository is unknown.
    Git { url: String, revision: String },
}

impl Pin {
    pub(crate) fn of(origin: Option<&Origin>) -> Pin {
        let own_commit = |url| Pin::Git { url, revision: commit().to_owned() };
        match origin {
            Some(Origin::Release(_)) => Pin::Vendored,
            Some(Origin::Git { url, revision }) => {
                Pin::Git { url: url.clone(), revision: revision.clone() }
            }
            Some(Origin::Checkout(folder)) if commit() != "unknown" => {
                own_commit(remote(folder).unwrap_or_else(|| format!("file://{}", folder.display())))
            }
            Some(Origin::Checkout(_) | Origin::Registry) | None => own_commit(String::new()),
        }
    }

    /// Appends the pin and the tools to the text of a package.json, whose keys keep their order.
    pub(crate) fn add_to_manifest(&self, manifest: &str) -> String {
        let package: Value = serde_json::from_str(NPM_MANIFEST).expect("the template is JSON");
        let mut added = json!({ "devDependencies": package["dependencies"] });
        match self {
            Pin::Vendored => {
                added["devDependencies"]["onebox"] = format!("file:vendor/{NPM_PACKAGE}").into();
                added["optionalDependencies"][format!("onebox-{}", platform())] =
                    format!("file:vendor/{}", platform_package()).into();
            }
            Pin::Git { url, revision } => {
                added["onebox"] = json!({ "git": url, "rev": revision, "features": "full" });
            }
        }
        let start = manifest.strip_suffix("\n}\n").expect("the template is an object");
        format!("{start},{}\n", &format!("{added:#}")[1..])
    }

    /// Adapts the template, which is for vendored packages. A pin to git needs a Rust compiler.
    pub(crate) fn adapt_containerfile(&self, template: &str) -> String {
        match self {
            Pin::Vendored => template.to_owned(),
            Pin::Git { .. } => template
                .replace("node:26-bookworm-slim", "rust:1-bookworm")
                .replace(" tzdata\n", " tzdata \\\n  nodejs npm\n")
                .replace("COPY vendor vendor\n", ""),
        }
    }
}

/// Warns if the project in the current folder pins another onebox than this command.
#[expect(clippy::print_stderr, reason = "a command for people")]
pub(crate) fn warn_of_mismatch() {
    let text = onebox_input::text::read(Path::new("package.json")).unwrap_or_default();
    let manifest: Value = serde_json::from_str(&text).unwrap_or_default();
    let other = match manifest["devDependencies"]["onebox"].as_str() {
        Some(file) => Some(file).filter(|it| it.ends_with(".tgz") && !it.ends_with(NPM_PACKAGE)),
        None => manifest["onebox"]["rev"].as_str().filter(|it| !commit().starts_with(it)),
    };
    if let Some(other) = other {
        eprintln!(
            "warning: package.json pins onebox to {other}, but this command is {}; change the pin, \
             or install that onebox with `sh deploy/install-onebox FOLDER`",
            crate::VERSION
        );
    }
}

/// Returns the URL of a clone's remote, if that has this command's commit. A URL with a user can
/// contain a token, which must not get into a project.
fn remote(clone: &Path) -> Option<String> {
    let git = |arguments: &[&str]| {
        let output = Command::new("git").args(arguments).current_dir(clone).output().ok()?;
        String::from_utf8_lossy(&output.stdout).lines().next().map(str::to_owned)
    };
    git(&["for-each-ref", "--contains", commit(), "refs/remotes/origin"])?;
    git(&["config", "remote.origin.url"])
        .filter(|url| url.starts_with("https://") && !url.contains('@'))
}
