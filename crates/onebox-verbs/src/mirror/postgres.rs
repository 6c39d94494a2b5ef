//! The connection of a mirror to PostgreSQL.
//!
//! One statement writes many rows: each column is an array of text, which the server converts. A
//! transaction leaves nothing in its session.

mod tls;

use std::error::Error as _;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::time::Duration;

use onebox_sql::columns::{Cell, ColumnType, quoted};
use onebox_tools::mirror::Target;
use serde_json::Value;
use tokio::runtime::Runtime;
use tokio_postgres::config::Host;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Config, Error, SimpleQueryMessage};
use tokio_postgres_rustls::MakeRustlsConnect;

use super::statements::Connection;
use crate::exports::columns::ExportedType;

/// The time after which a server that does not respond counts as lost, unless the URL has another.
const NETWORK_TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which the server ends the transaction of a lost mirror, and so releases its lock.
const IDLE_TRANSACTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The time for which a statement waits for a lock. Readers queue behind a waiting `ALTER TABLE`.
/// By default, the server cancels a conflicting autovacuum after one second.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);
/// Stands for NUL, which the text of PostgreSQL cannot contain.
const NUL_SYMBOL: char = '\u{2400}';
/// Precedes itself and a genuine [`NUL_SYMBOL`], so that different keys stay different.
const ESCAPE: char = '\u{ffff}';
const VERSION_1: &str = "the server's certificate has X.509 version 1, which names no host; issue \
                         one with subjectAltName, or use sslmode=require without sslrootcert";

pub(super) struct Postgres {
    config: Config,
    tls: MakeRustlsConnect,
    schema: String,
    session: Option<Session>,
}

struct Session {
    client: Client,
    /// Runs the connection. Dropping the runtime closes the socket.
    runtime: Runtime,
    is_in_transaction: bool,
}

struct ConnectError {
    message: String,
    /// No retry can succeed.
    is_permanent: bool,
}

fn is_on_this_machine(host: &Host) -> bool {
    match host {
        Host::Tcp(name) => {
            name == "localhost" || name.parse().is_ok_and(|it: IpAddr| it.is_loopback())
        }
        Host::Unix(_) => true,
    }
}

impl Postgres {
    /// Checks the URL. No error contains a part of it.
    pub(super) fn new(url: &str, schema: &str) -> Result<Postgres, String> {
        // The parser would take the rest of such a password for the host.
        if url.matches('@').count() > 1 {
            return Err("the URL in --to has several @; write %40 in a name or password".to_owned());
        }
        let (plain, tls) = tls::split_options(url)?;
        let mut config: Config = plain.parse().map_err(|_| {
            "the URL in --to is invalid, or has an unknown option \
                 (see docs/operate/mirror.md#connect)"
        })?;
        // The rows and the password must not go to any server that answers.
        let options = plain.rsplit_once('?').map_or("", |(_, options)| options);
        let is_local = config.get_hosts().iter().all(is_on_this_machine)
            && config.get_hostaddrs().iter().all(IpAddr::is_loopback);
        if !is_local && !options.split('&').any(|option| option.starts_with("sslmode=")) {
            let separator =
                if options.is_empty() && !url.ends_with(['?', '&']) { '?' } else { '&' };
            return Postgres::new(&format!("{url}{separator}sslmode=verify-full"), schema);
        }
        if let (None, Ok(password)) = (config.get_password(), std::env::var("PGPASSWORD")) {
            config.password(password);
        }
        if config.get_application_name().is_none() {
            config.application_name("onebox mirror");
        }
        let timeout = *config.get_connect_timeout().unwrap_or(&NETWORK_TIMEOUT);
        config.connect_timeout(timeout).keepalives_idle(timeout).keepalives_interval(timeout);
        config.tcp_user_timeout(*config.get_tcp_user_timeout().unwrap_or(&(3 * timeout)));
        let (tls, schema) = (MakeRustlsConnect::new(tls), schema.to_owned());
        Ok(Postgres { config, tls, schema, session: None })
    }

    fn connect(&self) -> Result<Session, ConnectError> {
        let temporary = |message| ConnectError { message, is_permanent: false };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime =
            runtime.map_err(|error| temporary(format!("cannot start the runtime: {error}")))?;
        // The timeout of the library does not cover the handshake.
        let hosts = self.config.get_hosts().len() as u32;
        let timeout = (hosts + 1) * *self.config.get_connect_timeout().unwrap_or(&NETWORK_TIMEOUT);
        let connect =
            async { tokio::time::timeout(timeout, self.config.connect(self.tls.clone())).await };
        let connected = runtime
            .block_on(connect)
            .map_err(|_| temporary("no response to the handshake".to_owned()))?;
        let (client, connection) = connected.map_err(|error| ConnectError {
            is_permanent: error.source().is_some_and(tls::is_unsupported_version),
            message: describe(error),
        })?;
        runtime.spawn(connection);
        Ok(Session { client, runtime, is_in_transaction: false })
    }

    /// Runs a request. An error closes the connection.
    fn with<T>(&mut self, run: impl AsyncFnOnce(&Client) -> Result<T, Error>) -> Result<T, String> {
        let session = self.session.take().ok_or("the connection is closed")?;
        let result = session.runtime.block_on(run(&session.client)).map_err(describe)?;
        self.session = Some(session);
        Ok(result)
    }
}

impl Connection for Postgres {
    fn check(&mut self) -> Result<(), String> {
        self.session = match self.connect() {
            Err(error) if error.is_permanent => return Err(error.message),
            connected => connected.ok(),
        };
        Ok(())
    }

    fn begin(&mut self) -> Result<(), String> {
        let idle = self.session.take().filter(|session| !session.is_in_transaction);
        let session = idle.map_or_else(|| self.connect(), Ok).map_err(|error| error.message)?;
        self.session = Some(Session { is_in_transaction: true, ..session });
        let (schema, timeout_ms) = (literal(&self.schema), IDLE_TRANSACTION_TIMEOUT.as_millis());
        let lock_timeout_ms = LOCK_TIMEOUT.as_millis();
        // In this isolation level, the statements after the lock see the commit of its last holder.
        let found = self.query(&format!(
            "BEGIN ISOLATION LEVEL READ COMMITTED; \
             SET LOCAL idle_in_transaction_session_timeout = {timeout_ms}; \
             SELECT pg_advisory_xact_lock(hashtext('onebox mirror'), hashtext({schema})); \
             SET LOCAL lock_timeout = {lock_timeout_ms}; \
             SELECT count(*) FROM pg_namespace WHERE nspname = {schema}::name"
        ))?;
        // IF NOT EXISTS would require the privilege to create schemas in any case.
        if found.last().is_some_and(|row| row[0] == "0") {
            self.query(&format!("CREATE SCHEMA {}", quoted(&self.schema)))?;
        }
        Ok(())
    }

    fn commit(&mut self) -> Result<(), String> {
        self.query("COMMIT")?;
        self.session.iter_mut().for_each(|session| session.is_in_transaction = false);
        Ok(())
    }

    fn query(&mut self, sql: &str) -> Result<Vec<Vec<String>>, String> {
        let messages = self.with(async |client| client.simple_query(sql).await)?;
        let rows = messages.iter().filter_map(|message| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            Some((0..row.len()).map(|at| row.get(at).unwrap_or_default().to_owned()).collect())
        });
        Ok(rows.collect())
    }

    fn execute(&mut self, sql: &str, rows: Vec<Vec<Cell>>) -> Result<(), String> {
        let mut columns = vec![Vec::new(); rows.first().map_or(0, Vec::len)];
        for row in rows {
            columns.iter_mut().zip(row).for_each(|(column, cell)| column.push(text(cell)));
        }
        let arrays: Vec<(&(dyn ToSql + Sync), Type)> =
            columns.iter().map(|column| (column as _, Type::TEXT_ARRAY)).collect();
        self.with(async |client| client.execute_typed(sql, &arrays).await).map(drop)
    }

    fn columns(&mut self, table: &str) -> Result<Vec<Vec<String>>, String> {
        let table = literal(&format!("{}.{}", quoted(&self.schema), quoted(table)));
        self.query(&format!(
            "SELECT attname, format_type(atttypid, atttypmod) FROM pg_attribute \
             WHERE attrelid = to_regclass({table}) AND attnum > 0 AND NOT attisdropped"
        ))
    }

    fn schema(&self, target: Target) -> String {
        if target == Target::Live { quoted(&self.schema) } else { "pg_temp".to_owned() }
    }

    fn type_name(&self, kind: ExportedType) -> &'static str {
        let ExportedType::Basic(kind) = kind else { return "numeric" };
        match kind {
            ColumnType::Bool => "boolean",
            ColumnType::Int32 => "integer",
            ColumnType::Int64 => "bigint",
            ColumnType::Uint64 => "numeric(20,0)",
            ColumnType::Float => "real",
            ColumnType::Double => "double precision",
            ColumnType::Text => "text",
            ColumnType::Bytes => "bytea",
            ColumnType::Time => "timestamp with time zone",
            ColumnType::Json => "jsonb",
        }
    }

    fn parameters(&self, types: &[ExportedType]) -> String {
        let list = |each: &dyn Fn(usize, ExportedType) -> String| {
            (1..).zip(types).map(|(at, kind)| each(at, *kind)).collect::<Vec<_>>().join(", ")
        };
        format!(
            "SELECT {} FROM unnest({}) AS given ({})",
            list(&|at, kind| format!("given.c{at}::{}", self.type_name(kind))),
            list(&|at, _| format!("${at}")),
            list(&|at, _| format!("c{at}")),
        )
    }

    fn is_parameter(&self, types: &[ExportedType]) -> String {
        format!("IN ({})", self.parameters(types))
    }
}

/// Omits the detail of a server's error, which may contain rows.
fn describe(error: Error) -> String {
    match (error.as_db_error(), error.source()) {
        (Some(reported), _) => reported.message().to_owned(),
        (None, Some(source)) if tls::is_unsupported_version(source) => {
            format!("{error}: {VERSION_1}")
        }
        (None, Some(source)) => format!("{error}: {source}"),
        (None, None) => error.to_string(),
    }
}

fn literal(text: &str) -> String {
    format!("E'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

/// Returns a cell in the text format of its type.
fn text(cell: Cell) -> Option<String> {
    Some(match cell {
        Cell::Null => return None,
        Cell::Bool(value) => value.to_string(),
        Cell::Integer(number) => number.to_string(),
        Cell::Unsigned(number) => number.to_string(),
        Cell::Real(number) => format!("{number:e}"),
        Cell::Text(text) => without_nul(text),
        Cell::Bytes(bytes) => bytes.iter().fold("\\x".to_owned(), |mut text, byte| {
            let _ = write!(text, "{byte:02x}");
            text
        }),
        Cell::Time(mut time) => {
            // The server would round.
            time.nanos -= time.nanos % 1_000;
            time.to_string()
        }
        Cell::Json(value) => json_without_nul(value).to_string(),
    })
}

fn without_nul(text: String) -> String {
    if !text.contains(['\0', NUL_SYMBOL, ESCAPE]) {
        return text;
    }
    let escaped = text.chars().flat_map(|it| match it {
        '\0' => [None, Some(NUL_SYMBOL)],
        NUL_SYMBOL | ESCAPE => [Some(ESCAPE), Some(it)],
        _ => [None, Some(it)],
    });
    escaped.flatten().collect()
}

fn json_without_nul(value: Value) -> Value {
    match value {
        Value::String(text) => without_nul(text).into(),
        Value::Array(items) => items.into_iter().map(json_without_nul).collect(),
        Value::Object(members) => {
            members.into_iter().map(|(key, it)| (without_nul(key), json_without_nul(it))).collect()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => value,
    }
}

#[cfg(test)]
mod tests {
    use tokio_postgres::config::SslMode;

    use super::*;

    #[test]
    fn a_server_on_another_machine_needs_tls_unless_the_url_names_a_mode() {
        for (address, mode) in [
            ("127.0.0.1/shop", SslMode::Prefer),
            ("db.example/shop", SslMode::Require),
            ("db.example/shop?application_name=sslmode%3D", SslMode::Require),
            ("localhost/shop?hostaddr=192.0.2.1", SslMode::Require),
            ("db.example/shop?sslmode=disable", SslMode::Disable),
        ] {
            let mirror = Postgres::new(&format!("postgres://ann@{address}"), "shop");
            assert_eq!(mirror.map(|it| it.config.get_ssl_mode()), Ok(mode), "{address}");
        }
    }
}
