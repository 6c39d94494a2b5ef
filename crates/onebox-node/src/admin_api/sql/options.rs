//! Parses the fields of a request with a SQL query.

use std::time::Duration;

use onebox_admin::QuerySql;
use onebox_gateway::AdminRequest;
use onebox_service::Outcome;
use onebox_sql::limits::{SQL_TIME_DEFAULT, SQL_TIME_MAX};

use crate::admin_api::{fields_of, invalid};

pub(super) struct Options {
    pub(super) tenant: String,
    pub(super) query: String,
    pub(super) timeout: Duration,
    pub(super) rows_max: usize,
    /// The query reads the local rows without a request to the leader.
    pub(super) is_stale: bool,
    /// The name under which another request can cancel the query.
    pub(super) run: String,
}

impl Options {
    pub(super) fn parse(request: &AdminRequest) -> Outcome<Options> {
        let query = fields_of(QuerySql, request)?;
        let time = query.timeout.as_deref().map_or(Ok(SQL_TIME_DEFAULT), timeout);
        Ok(Options {
            tenant: request.tenant.clone(),
            query: query.query,
            timeout: time.map_err(|error| invalid(format!("field timeout: {error}")))?,
            rows_max: query.limit.map_or(usize::MAX, |rows| rows as usize),
            is_stale: query.stale,
            run: query.run,
        })
    }
}

fn timeout(text: &str) -> Result<Duration, String> {
    let time =
        Some(onebox_input::duration(text)?).filter(|it| !it.is_zero() && *it <= SQL_TIME_MAX);
    time.ok_or_else(|| format!("use a time above 0 and up to {SQL_TIME_MAX:?}"))
}
