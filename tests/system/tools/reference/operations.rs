//! The page of the admin API's operations, from their contract.

use onebox_admin::{Declaration, Field, Kind, OPERATIONS, Presence, RunsOn, Shape, shapes};

use super::{check, header, row, wrapped};

#[test]
fn the_page_of_operations_is_current() {
    let mut page = wrapped(
        "",
        "The paths begin with `/onebox/v1/`. [Admin API](admin.md) has the common rules, and the end \
         of this page has the [fields](#fields) of each message.",
    );
    for service in OPERATIONS.chunk_by(|one, next| one.service == next.service) {
        let header = header(&["route", "request", "result", "runs on", "purpose", "refusals"]);
        page += &format!("\n## {}\n\n{header}", service[0].service);
        page.extend(service.iter().map(|it| operation(it)));
    }
    page += "\n## Fields\n\nA field with `?` can be null or absent. OpenAPI has the types.\n\n";
    for Shape { name, about, fields } in shapes().into_values().filter(|it| !it.fields.is_empty()) {
        let fields = Vec::from_iter(fields.iter().map(field)).join(", ");
        page += &wrapped("- ", &format!("**{name}**: {fields}. {about}"));
    }
    check("operations.md", "Operations of the admin API", &page);
}

fn operation(it: &Declaration) -> String {
    let mut route = format!("`{} {}`", it.verb, it.path.trim_start_matches("/onebox/v1/"));
    if !it.selected_by.is_empty() {
        route += &format!(" with `{}`", it.selected_by);
    }
    let access = match it.role {
        "" if it.needs_token() => " Needs a token.",
        "" => "",
        role => &format!(" Needs the role `{role}`."),
    };
    let place = match it.runs_on {
        RunsOn::ThisNode => "this node",
        RunsOn::AnyNode => "any node",
        RunsOn::NamedNode | RunsOn::NamedReplica => "`node`",
        RunsOn::TenantReplica => "tenant's replica",
        RunsOn::AllPartitions => "all partitions",
        RunsOn::TenantLeader => "tenant's leader",
        RunsOn::FirstLeader => "first leader",
        RunsOn::AllLeaders => "all leaders",
    };
    let [request, result] =
        [it.request, it.response].map(|it| if it.fields.is_empty() { "" } else { it.name });
    row(&[
        &route,
        request,
        result,
        place,
        &format!("{}{access}", it.about),
        &it.refusals.join(", "),
    ])
}

fn field(it: &Field) -> String {
    let kind = match it.kind {
        Kind::Enum(names) => format!("`{}`", names.join("`, `")),
        Kind::Message(shape) => shape.name.to_owned(),
        Kind::List(Kind::Message(shape)) => format!("{}[]", shape.name),
        _ => String::new(),
    };
    let (mark, rule) = match it.presence {
        Presence::Default => ("", ""),
        Presence::Required => ("", "required"),
        Presence::Nullable | Presence::Omitted => ("?", ""),
        Presence::Bare => ("", "the whole response"),
    };
    let notes = Vec::from_iter([&kind, rule, it.about].into_iter().filter(|it| !it.is_empty()));
    let notes = if notes.is_empty() { String::new() } else { format!(" ({})", notes.join("; ")) };
    format!("`{}`{mark}{notes}", it.name)
}
