//! The admin commands about tenants, and the rate limit of reads.

use onebox_service::attempt::Reply;
use onebox_service::delivery::Subscription;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::usage::{
    Quota, QuotaChange, REPORTED_TENANTS_MAX, TenantUsage, UsageQuery, UsageReport,
};
use onebox_service::{Fault, Format, Refusal, TenantId};
use prost::Message;

use super::reads::HeldResponse;
use super::{Replica, STOPPED};
use crate::limits::{REQUEST_COST, SUBSCRIPTIONS_MAX};
use crate::protocol::caller::{Consistency, Read, Token};
use crate::protocol::clock::Clock;
use crate::protocol::stop_reason::StopReason;
use crate::tenants::{directory, quotas};

impl Replica {
    /// Counts a read. Returns its refusal if the tenant sends too many requests.
    pub(super) fn check_read_rate(&mut self, read: &Read) -> Result<Option<Refusal>, Fault> {
        let name = &read.tenant;
        let Some(tenant) = directory::tenant(&self.executor.state, name)? else { return Ok(None) };
        let refusal = match read.consistency {
            Consistency::Rerun => None,
            Consistency::Linearizable | Consistency::AtLeast(_) => {
                self.executor.check_rate(tenant, name)?
            }
        };
        self.executor.activity.count_cost(name, REQUEST_COST);
        Ok(refusal)
    }

    pub(super) fn change_quota(&mut self, clock: Clock, token: Token, change: &QuotaChange) {
        if !self.accepts_writes() {
            return self.reply(token, self.redirect());
        }
        if change.quota.messages.is_some()
            && !self.admit_in_format(token, Format::V4, "a quota of messages")
        {
            return;
        }
        match self.write_quota(clock, change) {
            Ok((reply, true)) => self.reply_with_entry(token, reply),
            Ok((reply, false)) => self.hold(HeldResponse::Reply(token, reply)),
            Err(fault) => self.stop_at_request(token, fault),
        }
    }

    /// Returns the reply, and whether the quota has changed.
    fn write_quota(&mut self, clock: Clock, change: &QuotaChange) -> Result<(Reply, bool), Fault> {
        let state = &self.executor.state;
        let tenant = match &change.tenant {
            None => TenantId::PLATFORM,
            Some(name) => match directory::tenant(state, name)? {
                Some(tenant) => tenant,
                None => return Ok((Reply::Refused(directory::absent_tenant(state, name)?), false)),
            },
        };
        let old = quotas::own(state, tenant)?;
        let new = change.quota.or(if change.reset { Quota::default() } else { old });
        if new != old {
            self.begin_entry(clock)?;
            self.executor.set_quota(tenant, new)?;
        }
        Ok((done(&self.executor.quota(tenant)?), new != old))
    }

    pub(super) fn report_usage(&mut self, token: Token, query: &UsageQuery) {
        let Some(leader) = self.leader() else { return self.reply(token, self.redirect()) };
        if leader.reads.held() >= self.limits.held_replies_max {
            return self.reply(token, Reply::Overloaded);
        }
        match self.usage_report(query) {
            Ok(report) => self.hold(HeldResponse::Reply(token, done(&report))),
            Err(fault) => self.stop_at_request(token, fault),
        }
    }

    fn usage_report(&mut self, query: &UsageQuery) -> Result<UsageReport, Fault> {
        let after = query.after.as_deref().unwrap_or_default();
        let mut names = directory::tenant_names(&self.executor.state, after, REPORTED_TENANTS_MAX)?;
        if query.has_default_tenant && after < "default" {
            names.push("default".to_owned());
            names.sort_unstable();
        }
        if query.after.is_none() {
            let busiest = self.executor.activity.busiest();
            names.retain(|name| !busiest.contains(name));
            names = [busiest, names].concat();
        }
        let mut report = UsageReport::default();
        for name in names.iter().take(REPORTED_TENANTS_MAX) {
            report.tenants.extend(self.usage_of(name)?);
        }
        Ok(report)
    }

    /// Returns `None` if the creation of the tenant was undone.
    fn usage_of(&mut self, name: &str) -> Result<Option<TenantUsage>, Fault> {
        let state = &self.executor.state;
        let Some(tenant) = directory::tenant(state, name)? else { return Ok(None) };
        let row = self.executor.requests.tenants.get(state, tenant)?;
        Ok(Some(TenantUsage {
            queued: self.leader().map_or(0, |leader| leader.queue.len_of(name)) as u64,
            bytes: row.map_or(0, |row| row.bytes),
            keys: row.map_or(0, |row| row.idempotency_keys),
            subscriptions: Subscription::all(state, tenant, SUBSCRIPTIONS_MAX)?.len() as u64,
            quota: self.executor.quota(tenant)?,
            ..self.executor.activity.usage(name)
        }))
    }

    /// Stops the replica, because a request that is in no sealed entry could not read a row.
    pub(super) fn stop_at_request(&mut self, token: Token, fault: Fault) {
        self.reply(token, Reply::Retry(STOPPED));
        self.stop(StopReason::Fault(fault));
    }
}

pub(super) fn done(response: &impl Message) -> Reply {
    Reply::Done { response: response.encode_to_vec(), repeated: false }
}
