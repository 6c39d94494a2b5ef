//! `person`: the verbs about the personal data of one person.

mod erase;
mod export;
mod status;
mod survey;

use std::process::ExitCode;

use onebox_admin::PersonDataQuery;
use onebox_node::admin::Operator;
use onebox_tools::persons::Person;

use crate::context::Context;

/// Erases or exports the personal data of one person
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Action,
}

#[derive(clap::Subcommand)]
enum Action {
    Erase(erase::Args),
    Status(status::Args),
    Export(export::Args),
}

/// The person of a verb.
#[derive(clap::Args)]
struct Named {
    /// Value of the field that names the person; bytes in lowercase hexadecimal
    #[arg(allow_negative_numbers = true)]
    id: String,
    /// The `person_kind` of that field; required if the schema has several
    #[arg(long)]
    kind: Option<String>,
}

impl Named {
    fn of<'p>(&'p self, operator: &'p Operator<'p>) -> Person<'p> {
        Person { operator, id: &self.id, kind: self.kind.as_deref() }
    }

    fn query(&self, from: String) -> PersonDataQuery {
        PersonDataQuery { person: self.id.clone(), kind: self.kind.clone(), from }
    }
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    match &arguments.action {
        Action::Erase(arguments) => erase::run(context, arguments)?,
        Action::Status(arguments) => status::run(context, arguments)?,
        Action::Export(arguments) => export::run(context, arguments)?,
    }
    Ok(ExitCode::SUCCESS)
}
