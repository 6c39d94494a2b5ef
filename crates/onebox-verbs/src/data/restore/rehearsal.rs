//! `restore --rehearse`: restores into a temporary folder, checks the result, and removes it.

use std::process::ExitCode;
use std::time::Instant;

use onebox_tools::backup::RestoredService;

use crate::data::archive::Scratch;
use crate::terminal::{grouped, print};

/// `restore` runs an ordinary restore of the services, and prints its report.
pub(super) fn run<'s, S: Clone>(
    scratch: &Scratch,
    services: &[RestoredService<'s, S>],
    restore: impl FnOnce(&[RestoredService<'s, S>]) -> Result<(), String>,
) -> Result<ExitCode, String> {
    let folder = scratch.create()?;
    let shown = folder.path().display().to_string();
    print(&format!("rehearsing in {shown}\n"))?;
    let copies = Vec::from_iter(services.iter().map(|it| RestoredService {
        service: it.service,
        settings: it.settings.clone(),
        from: it.from.clone(),
        data: folder.path().join(it.service.schema().name),
    }));
    let began = Instant::now();
    restore(&copies)?;
    let (seconds, mut rows) = (began.elapsed().as_secs_f64(), 0);
    for it in &copies {
        let checked = onebox_tools::check_restored(it.service, &it.data, &it.settings);
        rows += checked.map_err(|error| format!("cannot serve the restored copy: {error}"))?;
    }
    folder.close().map_err(|error| format!("cannot remove {shown}: {error}"))?;
    print(&format!(
        "the restore took {seconds:.1} s; its {} rows are correct, and the copy is removed\n",
        grouped(rows)
    ))?;
    Ok(ExitCode::SUCCESS)
}
