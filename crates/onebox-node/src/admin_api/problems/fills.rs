//! The problems of fills that wait for a command, for a restart or for disk space.

use onebox_admin::Problem;

use super::{Command, new};
use crate::admin_api::report::Cluster;
use crate::partition::running_fill::RunningFill;

/// Returns the problem of a partition's fill, or of its migration.
pub(super) fn of_fill(
    cluster: &Cluster,
    partition: usize,
    command: Command<'_>,
) -> Option<Problem> {
    let replicas = cluster.members.iter().filter_map(|member| member.replica(partition));
    let lacks_room = replicas.clone().any(|it| it.lacks_room_to_fill);
    // A node of an older release reports no fill.
    let fill = replicas.max_by_key(|it| (it.applied, it.fill.is_some()))?.fill.as_ref();
    if lacks_room {
        let title = format!("{} has stopped for lack of disk space", name(fill));
        let advice = "It leaves twice disk_free_min to writes. Enlarge the volumes, and it continues \
                      by itself. Or cancel it, which frees its space";
        let (place, cancel) = match fill.filter(|it| !it.is_deployment) {
            Some(RunningFill { is_rollback: true, .. }) => {
                (", in the project of the running version", "push".to_owned())
            }
            Some(RunningFill { version, .. }) => ("", format!("rollback {version}")),
            None => ("", "migrate cancel".to_owned()),
        };
        return Some(new("fillStopped", title, &format!("{advice}{place}:"), &command(&cancel)));
    }
    let status = command("migrate status");
    if fill?.is_deployment {
        let title = format!("{} has not ended", name(fill));
        let advice = "Each write updates the tables of both builds, and no tenant can move. Complete `migrate \
                      prepare` and restart each node, or run `migrate cancel`. This command shows the next step:";
        return Some(new("deployment", title, advice, &status));
    }
    let title = format!("{} has stopped before its switch", name(fill));
    let advice = "The old tables serve, and no tenant can move. Repeat the command, which prints the \
                  reason and cancels the fill. This command lists the failed tenants:";
    fill?.is_stopped.then(|| new("fillStopped", title, advice, &status))
}

fn name(fill: Option<&RunningFill>) -> String {
    match fill {
        None => "The migration".to_owned(),
        Some(RunningFill { is_deployment: true, .. }) => {
            "The deployment of a build with other tables".to_owned()
        }
        Some(RunningFill { is_rollback: true, version, .. }) => {
            format!("The rollback to version {version}")
        }
        Some(RunningFill { version, .. }) => format!("The push of version {version}"),
    }
}
