//! `export`: writes the rows of a running cluster, or of an archived moment, to a SQLite database
//! or to Parquet files.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use onebox_node::{Settings, StartError};
use onebox_service::function::ModuleId;
use onebox_service::migration::layout::Layout;
use onebox_service::migration::progress::PartitionProgress;
use onebox_service::personal::{Opener, PersonalFields};
use onebox_service::{Schema, Service, keyspace};
use onebox_spec::Catalogue;
use onebox_spec::sandbox::tenant_rows;
use onebox_tools::archive::{RestoreOptions, Target};
use onebox_tools::backup::{self, Inconsistency, RestoredService};
use onebox_tools::mirror::LogIndex;
use prost_reflect::Kind;

use super::archive;
use super::backup::describe_progress;
use crate::context::Context;
use crate::exports::sqlite;
use crate::terminal::{ProgressBar, grouped, print};
use crate::{target, values};

/// Writes current or former rows to SQLite or Parquet
#[derive(clap::Args)]
#[command(mut_arg("at", |at| at.conflicts_with_all(["until", "from", "timeline"])))]
pub(crate) struct Args {
    /// The database, or a new directory for --parquet; FILE.data is temporary
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    out: PathBuf,
    /// Tenant whose rows are written
    #[arg(long, value_name = "NAME", default_value = "default")]
    tenant: String,
    /// Writes one Parquet file for each table
    #[arg(long)]
    parquet: bool,
    /// Writes the rows of all tenants
    #[arg(long, requires = "parquet", conflicts_with = "tenant")]
    all_tenants: bool,
    /// Writes only this table, which a push has dropped or converted in the last 7 days
    #[arg(long, value_name = "TABLE")]
    dropped: Option<String>,
    #[command(flatten)]
    target: target::Target,
    /// Reads this moment from the archive, see `restore --until`
    #[arg(long, value_name = "TIME|ID", value_parser = Target::parse)]
    until: Option<Target>,
    #[command(flatten)]
    source: archive::Source,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let (service, settings) = (&context.service, context.settings()?);
    let Args { out, tenant, .. } = arguments;
    // Without its last slash, a directory is not the parent of the temporary one.
    let out = &out.components().collect::<PathBuf>();
    let data = &PathBuf::from(format!("{}.data", out.display()));
    let is_parquet = arguments.parquet;
    if is_parquet && !cfg!(feature = "parquet") {
        return Err(
            "--parquet needs the feature `parquet` of onebox; in Rust, add it to Cargo.toml; for \
             TypeScript, see docs/start/install.md"
                .to_owned(),
        );
    }
    if is_parquet && out.exists() {
        return Err(format!("{} exists already; choose another --out", out.display()));
    }
    if data.exists() {
        return Err(format!(
            "{} exists already, perhaps from an interrupted export; remove it, or choose another \
             --out",
            data.display()
        ));
    }
    let copied = if arguments.until.is_some() || arguments.source.is_given() {
        let target = arguments.until.unwrap_or(Target::End);
        let options = RestoreOptions {
            target,
            events_only: false,
            is_for_reading: true,
            fences: false,
            accepts_loss: false,
            inconsistency: Inconsistency::Reduced,
        };
        let from = arguments.source.open(context, target.timeline())?;
        let (settings, data) = (settings.clone(), data.clone());
        archive::restore_all(&[RestoredService { service, settings, from, data }], options)
            .map(|()| Vec::new())
    } else {
        let (at, mut bar) = (arguments.target.admin_address(context)?, ProgressBar::begin());
        backup::copy_rows(service, settings, &at, data, &mut |progress| {
            bar.show(|| describe_progress(progress));
        })
    };
    let written = copied.and_then(|ends| {
        let active = active_code(service, settings, data)?;
        let (latest, (service, schema)) = match &arguments.dropped {
            Some(table) => {
                let dropped = dropped_table(service, settings, (data, tenant), table);
                (active.schema(), dropped.map_err(|it| it.to_string())?)
            }
            None => (service.schema(), (Arc::clone(&active), active.schema())),
        };
        let marks = later_marks(latest, schema);
        if marks.is_some() && arguments.dropped.is_some() {
            check_marks_apply(latest, schema)?;
        }
        let service = (&service, schema, marks);
        #[cfg(feature = "parquet")]
        if is_parquet {
            let tenant = (!arguments.all_tenants).then_some(&tenant[..]);
            return write_parquet(service, settings, tenant, (data, out));
        }
        write(service, settings, tenant, (data, out), &ends)
    });
    let removed = if data.exists() { std::fs::remove_dir_all(data) } else { Ok(()) };
    print(&format!("wrote {}: {}\n", out.display(), written?))?;
    removed.map_err(|error| format!("cannot remove {}: {error}", data.display()))?;
    Ok(ExitCode::SUCCESS)
}

/// Returns the marks of the latest schema for the tables of a former one, if it has further marks.
/// Former rows can precede a mark, whose erased values must not show. A conversion changes the id
/// of a table, and keeps its message.
fn later_marks(latest: &Schema, former: &'static Schema) -> Option<&'static PersonalFields> {
    PersonalFields::of(latest).filter(|it| it.adds_marks_to(former.descriptors))?;
    // The address of the descriptors identifies a schema.
    let descriptors = latest.descriptors.to_vec().leak();
    PersonalFields::of(&Schema { tables: former.tables, descriptors, ..*latest })
}

/// Refuses a dropped table with a text that the latest schema lacks, and could therefore not mark.
fn check_marks_apply(latest: &'static Schema, dropped: &'static Schema) -> Result<(), Unmarked> {
    let row = |schema| Catalogue::new(schema).pool().get_message_by_name(dropped.tables[0].row);
    let (now, was) = (row(latest), row(dropped).expect("the version has its table"));
    let marks = PersonalFields::of(dropped);
    let mut unknown = was.fields().filter(|field| {
        matches!(field.kind(), Kind::String | Kind::Bytes | Kind::Message(_))
            && !marks.is_some_and(|it| it.is_personal(was.full_name(), field.number()))
            && now.as_ref().and_then(|now| now.get_field(field.number())).is_none()
    });
    unknown.next().map_or(Ok(()), |field| Err(Unmarked(field.full_name().to_owned())))
}

/// The full name of a field that can have the values of erased persons.
struct Unmarked(String);

impl From<Unmarked> for String {
    fn from(Unmarked(field): Unmarked) -> String {
        format!(
            "cannot export the dropped table: a later push has marked fields as personal, and {field} \
             could still have the values of erased persons; export such a table before that push"
        )
    }
}

/// Returns the version of a pushed service that has the tables of the copy.
fn active_code(
    service: &Arc<dyn Service>,
    settings: &Settings,
    data: &Path,
) -> Result<Arc<dyn Service>, String> {
    let Some(pushed) = service.pushed() else { return Ok(Arc::clone(service)) };
    let read = onebox_tools::read_offline(service, data, settings, "default", |view, _| {
        pushed.active(view)
    });
    read.map(|(_, active)| active).map_err(|error| error.to_string())
}

/// Returns the last version that had a dropped table, and its schema with only that table.
fn dropped_table(
    service: &Arc<dyn Service>,
    settings: &Settings,
    (data, tenant): (&Path, &str),
    name: &str,
) -> Result<(Arc<dyn Service>, &'static Schema), StartError> {
    let read = onebox_tools::read_offline(service, data, settings, tenant, |view, _| {
        let progress = PartitionProgress::read(view)?;
        let mut tables = progress.exportable_tables();
        tables.retain(|(_, table)| table.wipe_at > view.position().time.0);
        let Some((_, table)) = tables.iter().find(|it| it.0 == name) else {
            return Ok(Err(Vec::from_iter(tables.into_iter().map(|it| it.0))));
        };
        let Some(pushed) = service.pushed() else {
            return Ok(Ok((
                Arc::clone(service),
                only(Layout::stored(view, &table.module)?.schema, table.id),
            )));
        };
        let module = ModuleId(table.module[..].try_into().unwrap_or_default());
        let version = pushed.stored_service(view, module)?;
        let schema = only(version.schema(), table.id);
        Ok(Ok((version, schema)))
    });
    read?.1.map_err(|names| {
        let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        StartError::Other(format!(
            "no dropped table {name:?} can be exported; the cluster has these: {known}; with an archive, \
             use --until"
        ))
    })
}

fn only(whole: &'static Schema, id: u32) -> &'static Schema {
    let at = whole.tables.iter().position(|it| it.id == id).expect("the version has its table");
    Box::leak(Box::new(Schema { tables: &whole.tables[at..=at], ..*whole }))
}

/// The code that has written the rows, its exported tables, and the marks of the project if it has
/// further ones.
type Code<'c> = (&'c Arc<dyn Service>, &'static Schema, Option<&'static PersonalFields>);

/// Writes the rows of the tenant to the database. Returns a summary. `ends` has the last entry of
/// each partition, if the directory has further ones of its own.
fn write(
    (service, schema, later_marks): Code<'_>,
    settings: &Settings,
    tenant: &str,
    (data, out): (&Path, &Path),
    ends: &[LogIndex],
) -> Result<String, String> {
    let read = onebox_tools::read_offline(service, data, settings, tenant, |view, tenant| {
        let opened = Opener::with_fields(PersonalFields::of(schema), view, tenant);
        let rows = tenant_rows(&Opener::with_fields(later_marks, &opened, tenant), tenant)?;
        Ok((view.position().index, rows))
    });
    let (partition, (entry, mut rows)) = read.map_err(|error| error.to_string())?;
    if !std::ptr::eq(schema, service.schema()) {
        let mut head = Vec::new();
        keyspace::pack_onto(&(schema.tables[0].id, 0_u32), &mut head);
        rows.retain(|(key, _)| key.starts_with(&head));
    }
    let entry = ends.get(partition as usize).unwrap_or(&entry);
    sqlite::write(out, &sqlite::tables(&Catalogue::new(schema), &rows)?)?;
    Ok(format!("{} rows as of entry {entry}, of the tenant {tenant}", grouped(rows.len() as u64)))
}

/// Writes the rows of a tenant, or of all tenants, to Parquet files. Returns a summary.
#[cfg(feature = "parquet")]
fn write_parquet(
    (service, schema, later_marks): Code<'_>,
    settings: &Settings,
    tenant: Option<&str>,
    (data, out): (&Path, &Path),
) -> Result<String, String> {
    use crate::exports::parquet::{Finished, LongestDecimals, ParquetFiles};

    let mut longest = LongestDecimals::default();
    let (rows, tenants) = loop {
        let mut files = ParquetFiles::create(&Catalogue::new(schema), out, &longest)?;
        let (mut tenants, mut bar) = (0, ProgressBar::begin());
        let mut add = |space: &dyn onebox_service::Keyspace, name: &str, id| {
            tenants += 1;
            let opened = Opener::with_fields(PersonalFields::of(schema), space, id);
            let rows = Opener::with_fields(later_marks, &opened, id);
            files.add(&rows, (name, id), &mut |rows| {
                bar.show(|| {
                    crate::terminal::Step::without_total(format!("{} rows written", grouped(rows)))
                });
            })
        };
        let read = match tenant {
            Some(name) => onebox_tools::read_offline(service, data, settings, name, |view, id| {
                Ok(add(view, name, id))
            })
            .and_then(|(_, added)| Ok(added?)),
            None => onebox_tools::read_all_offline(service, data, settings, |view, name, id| {
                add(view, name, id)
            }),
        };
        read.map_err(|error| error.to_string())?;
        match files.finish(out)? {
            Finished::Rows(rows) => break (rows, tenants),
            Finished::TooLong(found) => longest = found,
        }
    };
    let of = tenant.map_or_else(|| format!("{tenants} tenants"), |it| format!("the tenant {it}"));
    Ok(format!("{} rows of {of}", grouped(rows)))
}
