//! `sql`: sends queries to a node, from an argument, standard input or a prompt.
//!
//! A query is sent once, without retries. Closing its connection cancels it.

mod output;
mod prompt;

use std::io::{IsTerminal, Read};
use std::process::ExitCode;
use std::time::Duration;

use onebox_admin::{Empty, ListSqlTables, Operation, QuerySql, SqlQuery, SqlResult};
use onebox_api::http_client::{HttpClient, HttpRequest};
use onebox_node::erased;
use onebox_sql::limits::SQL_TIME_DEFAULT;
use onebox_sql::{is_blank, split_statement};
use serde_json::json;

use self::output::{Format, Rows};
use crate::admin_api::{decode, encode};
use crate::context::Context;
use crate::process::runtime;
use crate::target::TenantTarget;
use crate::terminal::print;
use crate::unclear_command::refuse_ignored;
use crate::values;

/// The wait for a response, in addition to the timeout of the query.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(30);
/// The statements on standard input.
const SCRIPT_BYTES_MAX: u64 = 1 << 20;
const HELP: &str = "\
SELECT ...;           runs a query in the dialect of SQLite; Ctrl-C cancels it
.tables               lists the tables with their columns and indexes
.mode table|json|csv  changes the format
.quit                 leaves the prompt, like Ctrl-D
";

/// Runs a read-only SQL query over the tables and events of a tenant
#[derive(clap::Args)]
pub(crate) struct Args {
    /// A SELECT in the dialect of SQLite, or .tables [default: a prompt, or standard input]
    query: Option<String>,
    /// Prints JSON, with one object for each row
    #[arg(long)]
    json: bool,
    /// Prints CSV in which a spreadsheet finds no formulas
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    /// The separator of CSV: a comma, or a semicolon, which also selects decimal commas
    /// [default: ,]
    #[arg(long, value_name = "CHAR", value_parser = [",", ";"], hide_possible_values = true)]
    separator: Option<String>,
    /// Cancels a query after this time, at most 5m [default: 30s]
    #[arg(long, value_name = "TIME", value_parser = values::duration)]
    timeout: Option<Duration>,
    /// Accepts rows that may lack recent writes, and then needs no leader
    #[arg(long)]
    stale: bool,
    #[command(flatten)]
    target: TenantTarget,
}

struct Session<'s> {
    arguments: &'s Args,
    client: HttpClient,
    token: Option<String>,
    format: Format,
}

pub(crate) fn run(context: &Context<'_>, arguments: &Args) -> Result<ExitCode, String> {
    let format = match arguments {
        Args { json: true, .. } => Format::Json,
        Args { csv: true, .. } => Format::Csv,
        Args { .. } => Format::Table,
    };
    let script = match &arguments.query {
        Some(query) => Some(query.clone()),
        None if std::io::stdin().is_terminal() => None,
        None => Some(read_script()?),
    };
    let may_print_csv = arguments.csv || script.as_ref().is_none_or(|it| it.contains(".mode"));
    let ignored = [("--separator", arguments.separator.is_some() && !may_print_csv)];
    refuse_ignored(&ignored, "without --csv")?;
    let (node, runtime) = (&arguments.target.node, runtime()?);
    let mut session = Session {
        arguments,
        client: node.client(context)?,
        token: node.token(context.settings()?)?,
        format,
    };
    match &script {
        Some(script) => erased::block_on(&runtime, session.run_script(script)),
        None => erased::block_on(&runtime, prompt::run(&mut session, context.schema().name)),
    }?;
    Ok(ExitCode::SUCCESS)
}

fn read_script() -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = std::io::stdin().take(SCRIPT_BYTES_MAX + 1).read_to_end(&mut bytes);
    if read.map_err(unreadable_input)? as u64 > SCRIPT_BYTES_MAX {
        return Err(format!("standard input exceeds {} MiB; split it", SCRIPT_BYTES_MAX >> 20));
    }
    onebox_input::text::decode(&bytes).map_err(unreadable_input)
}

fn unreadable_input(error: impl std::fmt::Display) -> String {
    format!("cannot read standard input: {error}")
}

/// Splits a text after its first complete command: a line that begins with a dot, or a statement.
fn split_command(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_start();
    if text.starts_with('.') { text.split_once('\n') } else { split_statement(text) }
}

impl Session<'_> {
    /// Runs commands until the first error. The last one needs no semicolon.
    async fn run_script(&mut self, mut script: &str) -> Result<(), String> {
        if is_blank(script) {
            return Err("the query is empty; write a SELECT, or .tables to list the tables".into());
        }
        while let Some((command, rest)) = split_command(script) {
            self.execute(command).await?;
            script = rest;
        }
        self.execute(script).await
    }

    async fn execute(&mut self, command: &str) -> Result<(), String> {
        match Vec::from_iter(command.trim().trim_end_matches(';').split_whitespace())[..] {
            _ if is_blank(command) => {}
            [".help"] => print(HELP)?,
            [".tables" | ".schema"] => {
                let tables = self.send(ListSqlTables, Empty {}).await?.tables;
                Rows::of_tables(&tables).print(self.format, self.separator())?;
            }
            [".mode", "table"] => self.format = Format::Table,
            [".mode", "json"] => self.format = Format::Json,
            [".mode", "csv"] => self.format = Format::Csv,
            [word, ..] if word.starts_with('.') => {
                return Err(format!("{:?} is not a command; .help lists them", command.trim()));
            }
            _ => self.query(command).await?.print(self.format, self.separator())?,
        }
        Ok(())
    }

    async fn query(&self, query: &str) -> Result<Rows, String> {
        let timeout = Some(format!("{}ms", self.timeout().as_millis()));
        let stale = self.arguments.stale;
        let query = SqlQuery { query: query.into(), timeout, stale, ..SqlQuery::default() };
        let SqlResult { columns, types, rows, .. } = self.send(QuerySql, query).await?;
        Ok(Rows { columns, types, rows })
    }

    fn separator(&self) -> &str {
        self.arguments.separator.as_deref().unwrap_or(",")
    }

    fn timeout(&self) -> Duration {
        self.arguments.timeout.unwrap_or(SQL_TIME_DEFAULT)
    }

    async fn send<O: Operation>(&self, _: O, fields: O::Request) -> Result<O::Response, String> {
        let (tenant, token) = (self.arguments.target.tenant.clone(), self.token.clone());
        let request = HttpRequest { tenant, token, ..encode(O::DECLARATION, "", &json!(fields)) };
        let time_max = self.timeout().saturating_add(RESPONSE_TIME_MAX);
        let response = tokio::time::timeout(time_max, self.client.send_once(&request)).await;
        let response = response.map_err(|_| "the node does not respond; use another node")??;
        decode(&response.body)
    }
}
