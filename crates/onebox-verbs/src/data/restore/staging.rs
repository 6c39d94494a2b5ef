//! `restore --staging`: restores into a temporary folder, and turns that into a staging copy.

use std::path::Path;
use std::process::ExitCode;

use onebox_tools::archive::ClusterArchive;
use onebox_tools::backup::RestoredService;
use onebox_tools::staging::{Omissions, StagingCopy};

use crate::terminal::{ProgressBar, Step, grouped, print};

/// `restore` runs an ordinary restore of the services, and prints its report.
pub(super) fn run<'s, S: Clone>(
    program: &str,
    data: &Path,
    services: &[RestoredService<'s, S>],
    archive_of: fn(&S) -> Option<&ClusterArchive>,
    restore: impl FnOnce(&[RestoredService<'s, S>]) -> Result<(), String>,
) -> Result<ExitCode, String> {
    let copies: Vec<_> =
        services.iter().map(|it| StagingCopy::begin(&it.data)).collect::<Result<_, _>>()?;
    let originals = services.iter().zip(&copies).map(|(it, copy)| RestoredService {
        service: it.service,
        settings: it.settings.clone(),
        from: it.from.clone(),
        data: copy.original().to_owned(),
    });
    restore(&Vec::from_iter(originals))?;
    for (it, copy) in services.iter().zip(copies) {
        let mut bar = ProgressBar::begin();
        let omissions =
            copy.finish(it.service, &it.settings, archive_of(&it.from), &mut |next, all| {
                bar.show(|| {
                    Step::of(next.into(), all.into(), format!("rewriting partition {next}"))
                });
            })?;
        drop(bar);
        print(&describe(&it.data, &omissions))?;
    }
    let data = data.display();
    print(&format!(
        "Start the node with: {program} serve --data {data}\nTimers are paused until: {program} \
         resume --at {data}\n"
    ))?;
    Ok(ExitCode::SUCCESS)
}

fn describe(data: &Path, omissions: &Omissions) -> String {
    let mut text = format!("wrote the staging copy {}\n", data.display());
    text += match omissions.has_personal_fields {
        true => "Its personal fields are empty. All other fields are readable without a key.\n",
        false => "WARNING: the schema marks no field as personal, so all values are readable\n",
    };
    text.extend(
        omissions
            .counts
            .iter()
            .map(|(kind, count)| format!("omitted {kind}: {}\n", grouped(*count))),
    );
    if omissions.lacks_old_events {
        text +=
            "WARNING: the source lacks old events, so the copy cannot rebuild tables from them\n";
    }
    text
}
