//! `export`: writes the rows of a running cluster, or of an archived moment, to a SQLite database.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{Arg, ArgMatches, Command, value_parser};
use onebox_node::archive::{RestoreOptions, Target};
use onebox_node::{Settings, backup};
use onebox_service::Service;
use onebox_spec::Catalogue;
use onebox_spec::sandbox::tenant_rows;

use super::backup::{Report, address, at, describe_progress};
use super::{archive, sqlite};
use crate::commands::terminal::{grouped, print};

/// With one of these flags, the rows come from the archive.
const ARCHIVE_FLAGS: [&str; 3] = ["target", "from", "timeline"];

pub(crate) fn command() -> Command {
    Command::new("export")
        .about("Writes the current or former rows of a tenant to a SQLite database")
        .arg(
            Arg::new("out")
                .long("out")
                .value_name("FILE")
                .required(true)
                .value_parser(value_parser!(PathBuf))
                .help("The database file; FILE.data is a temporary directory"),
        )
        .arg(
            Arg::new("tenant")
                .long("tenant")
                .value_name("NAME")
                .default_value("default")
                .help("Tenant whose rows are written"),
        )
        .arg(at().conflicts_with_all(ARCHIVE_FLAGS))
        .args([
            archive::target("until").help("Reads this moment from the archive, see `restore --at`"),
            archive::from(),
            archive::timeline(),
        ])
}

pub(crate) fn run(
    service: &Arc<dyn Service>,
    settings: &Settings,
    arguments: &ArgMatches,
) -> Result<ExitCode, String> {
    let out = arguments.get_one::<PathBuf>("out").expect("clap requires it");
    let tenant = arguments.get_one::<String>("tenant").expect("it has a default");
    let data = &PathBuf::from(format!("{}.data", out.display()));
    if data.exists() {
        return Err(format!(
            "{} exists already, perhaps from an interrupted export; remove it, or choose another \
             --out",
            data.display()
        ));
    }
    let copied = if ARCHIVE_FLAGS.iter().any(|flag| arguments.contains_id(flag)) {
        let target = arguments.get_one("target").copied().unwrap_or(Target::End);
        let options = RestoreOptions { target, events_only: false, is_for_reading: true };
        archive::restore(service, settings, arguments, data, options)
    } else {
        let (at, mut report) = (address(settings, arguments)?, Report::begin());
        backup::copy_rows(service, settings, &at, data, &mut |progress| {
            report.print(|| describe_progress(progress));
        })
    };
    let written = copied.and_then(|()| write(service, settings, tenant, (data, out)));
    let removed = if data.exists() { std::fs::remove_dir_all(data) } else { Ok(()) };
    print(&format!("wrote {}: {}\n", out.display(), written?))?;
    removed.map_err(|error| format!("cannot remove {}: {error}", data.display()))?;
    Ok(ExitCode::SUCCESS)
}

/// Writes the rows of the tenant to the database. Returns a summary.
fn write(
    service: &Arc<dyn Service>,
    settings: &Settings,
    tenant: &str,
    (data, out): (&Path, &Path),
) -> Result<String, String> {
    let read = onebox_node::read_offline(service, data, settings, tenant, |view, tenant| {
        Ok((view.position().index, tenant_rows(view, tenant)?))
    });
    let (_, (entry, rows)) = read.map_err(|error| error.to_string())?;
    sqlite::write(out, &sqlite::tables(&Catalogue::new(service.schema()), &rows)?)?;
    Ok(format!("{} rows as of entry {entry}, of the tenant {tenant}", grouped(rows.len() as u64)))
}
