//! Writes RESULTS.md. Each section is a process that prints Markdown, and its progress to stderr.
//!
//! Invariant: all figures of the page are from one commit, one machine and one run.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{env, fs};

use onebox_harness::output;

use crate::binaries;
use crate::ledger::usage;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

const FOLDER: &str = env!("CARGO_MANIFEST_DIR");
/// Receives the finished sections, so that a failure of a later one does not waste them.
const DRAFT: &str = "RESULTS.md";

struct Section {
    name: &'static str,
    /// Also the heading of its method in README.md.
    title: &'static str,
    /// If the script `NAME/run.py` measures the section, the binary that it needs. The empty text
    /// selects the folder of the binaries.
    script_needs: Option<&'static str>,
}

const SECTIONS: [Section; 10] = [
    Section { name: "order-entry", title: "Order entry", script_needs: Some("") },
    Section { name: "ledger", title: "Ledger", script_needs: None },
    Section { name: "workflows", title: "Workflows", script_needs: Some("payments") },
    Section { name: "reads", title: "Point reads", script_needs: None },
    Section { name: "articles", title: "Articles", script_needs: Some("onebox-server") },
    Section { name: "growth", title: "Growth", script_needs: None },
    Section { name: "persons", title: "Persons", script_needs: Some("onebox-server") },
    Section { name: "overload", title: "Overload", script_needs: None },
    Section { name: "regions", title: "Regions", script_needs: Some("inventory") },
    Section { name: "counts", title: "Instructions", script_needs: None },
];

impl Section {
    fn command(&self) -> Command {
        let (program, argument) = match self.script_needs {
            Some(binary) => {
                (Path::new(FOLDER).join(self.name).join("run.py"), binaries().join(binary))
            }
            None => (binaries().join("onebox-bench"), self.name.into()),
        };
        let mut command = Command::new(program);
        command.arg(argument).env("PYTHONDONTWRITEBYTECODE", "1");
        command
    }
}

pub(crate) fn describe_scripts() -> String {
    let scripts = SECTIONS.iter().filter(|section| section.script_needs.is_some());
    format!("Further sections: {}", Vec::from_iter(scripts.map(|it| it.name)).join(", "))
}

pub(crate) fn run_script(name: &str, arguments: &[String]) -> Result {
    let section = SECTIONS.iter().find(|section| section.name == name);
    let section = section.ok_or_else(|| format!("there is no section {name}; see --help"))?;
    let status = section.command().args(arguments).status()?;
    if status.success() { Ok(()) } else { Err(format!("{name} has failed: {status}").into()) }
}

/// Runs all sections. Replaces the page only if all of them succeed.
pub(crate) fn write() -> Result {
    let mut page = format!(
        "# Benchmark results\n\n`cargo xtask bench` writes this page. Compare figures only within \
         one section.\n\n{}\n",
        describe_run()?
    );
    let (draft, began) = (binaries().join(DRAFT), Instant::now());
    let mut failed = Vec::new();
    for section @ Section { name, title, .. } in &SECTIONS {
        eprintln!("== {name}, after {} s", began.elapsed().as_secs());
        let ran = section.command().stderr(Stdio::inherit()).output()?;
        if !ran.status.success() {
            failed.push(*name);
        }
        let anchor = title.to_lowercase().replace(' ', "-");
        let results = String::from_utf8_lossy(&ran.stdout);
        page += &format!("\n## {title}\n\n[Method](README.md#{anchor})\n\n{}\n", results.trim());
        fs::write(&draft, &page)?;
    }
    if !failed.is_empty() {
        let failed = failed.join(", ");
        return Err(format!("{failed} failed; the results are only in {}", draft.display()).into());
    }
    Ok(fs::write(Path::new(FOLDER).join("RESULTS.md"), page)?)
}

fn describe_run() -> Result<String> {
    let git = |words: &str| output(Command::new("git").args(words.split(' ')).current_dir(FOLDER));
    if !git("status --porcelain")?.is_empty() {
        return Err("the page names a commit; commit your changes, or name one section".into());
    }
    let disk = output(Command::new("df").arg("--output=fstype").arg(env::temp_dir()))?;
    if disk.ends_with("tmpfs") {
        return Err("the temporary folder is in memory; set TMPDIR to a folder on a disk".into());
    }
    Ok(format!(
        "{}, onebox {}, commit {}.\nClients and servers share {} processors ({}) and {:.0} GiB. {}, {}.",
        output(Command::new("date").arg("+%F"))?,
        env!("CARGO_PKG_VERSION"),
        git("rev-parse --short=8 HEAD")?,
        std::thread::available_parallelism()?,
        usage::property("cpuinfo", "model name").unwrap_or_default(),
        usage::mib("meminfo", "MemTotal") / 1024.0,
        output(Command::new("uname").arg("-sm"))?,
        disk.lines().last().unwrap_or_default(),
    ))
}
