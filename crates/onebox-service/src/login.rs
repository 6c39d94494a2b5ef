//! Logins that a service issues to its own users.
//!
//! A feature records [`LoginIssued`], and returns a *ticket*. The gateway replaces the ticket by a
//! [token]. Any gateway can check the MAC of a token. The partition then checks the row of the login,
//! in the state in which the request runs.
//!
//! Invariant: the number of a login is never used again, so an ended login stays ended.

pub mod password;
pub mod retry;
pub mod token;

use std::fmt::Display;
use std::ops::ControlFlow;

use prost::Message;

use self::token::Claims;
use crate::author::tx::abort_with;
use crate::personal::PersonalFields;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::person::{self, Persons};
use crate::storage::row_numbers::{LAST_LOGIN, LOGIN, LOGIN_EXPIRY};
pub use crate::values::caller::is_own_role;
use crate::{
    Address, Apply, Caller, Code, Duration, Fault, Keyspace, Outcome, Read, Reason, Refusal, Rows,
    Service, TenantId, Time, Tx, restore_time,
};

/// The logins of one user. A further one ends the oldest.
pub const LOGINS_PER_USER_MAX: usize = 100;
/// The lifetime of a login that names none.
pub const LOGIN_SECONDS_DEFAULT: u64 = 30 * 86_400;
/// The longest lifetime of a login. Browsers keep no cookie longer.
pub const LOGIN_SECONDS_MAX: u64 = 400 * 86_400;
/// The total length of the roles of a login, which must fit into a cookie.
pub const LOGIN_ROLES_BYTES_MAX: usize = 2_048;
/// The expired logins that each new one deletes.
const REMOVALS_PER_LOGIN: usize = 2;

/// The roles that open routes of the platform.
const PLATFORM_ROLES: [&str; 3] = ["admin", "events", "import"];
/// Begins the role that has the number of a caller's login.
const ROLE_PREFIX: &str = "onebox-login:";
/// The role of a read that only checks the login of its caller.
const PROBE_ROLE: &str = "onebox-login-probe";
/// Begins the role with which a gateway marks a call that may begin a login.
const PROOF_PREFIX: &str = "onebox-login-proof:";

/// The terms of a login: `Login { roles: &["editor"], ..Login::default() }`.
#[derive(Debug, Clone, Copy)]
pub struct Login<'l> {
    /// The roles of the caller. `admin`, `events` and `import` belong to the platform.
    pub roles: &'l [&'l str],
    /// Default: 30 days. At most 400 days.
    pub lifetime: Duration,
    /// With several kinds of persons, a user is `KIND:ID`, because equal ids must be different
    /// callers. One kind, named here, can use bare ids instead.
    pub bare_kind: Option<&'l str>,
}

impl Login<'_> {
    /// 400 days.
    pub const LIFETIME_MAX: Duration = Duration { seconds: LOGIN_SECONDS_MAX as i64, nanos: 0 };
}

impl Default for Login<'_> {
    fn default() -> Self {
        let lifetime = Duration { seconds: LOGIN_SECONDS_DEFAULT as i64, nanos: 0 };
        Login { roles: &[], lifetime, bare_kind: None }
    }
}

/// The event of [`Tx::log_in`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoginIssued {
    /// The name of the caller, and the id of its person.
    #[prost(string, tag = "1")]
    pub user: String,
    /// The roles of the caller.
    #[prost(string, repeated, tag = "2")]
    pub roles: Vec<String>,
    /// The lifetime.
    #[prost(uint64, tag = "3")]
    pub seconds: u64,
    /// The kind of the person, unless it is the only one or a part of `user`.
    #[prost(string, tag = "4")]
    pub kind: String,
}

/// The event of [`Tx::log_out`] and [`Tx::end_logins`].
#[derive(Clone, PartialEq, Eq, Message)]
pub struct LoginEnded {
    /// The name of the caller.
    #[prost(string, tag = "1")]
    pub user: String,
    /// The number of the login, or 0 for all logins of the user.
    #[prost(uint64, tag = "2")]
    pub login: u64,
}

/// The value of the row of a login.
#[derive(Message)]
struct Stored {
    #[prost(string, repeated, tag = "1")]
    roles: Vec<String>,
    #[prost(string, tag = "2")]
    kind: String,
    /// Log times.
    #[prost(uint64, tag = "3")]
    issued_at: u64,
    #[prost(uint64, tag = "4")]
    expires_at: u64,
}

impl LoginIssued {
    /// Returns the event that [`Tx::log_in`] records.
    pub fn new(user: impl Display, login: Login<'_>) -> LoginIssued {
        LoginIssued {
            user: user.to_string(),
            roles: login
                .roles
                .iter()
                .filter(|it| !is_own_role(it))
                .map(|it| (*it).to_owned())
                .collect(),
            seconds: login.lifetime.seconds.try_into().unwrap_or(0),
            kind: login.bare_kind.unwrap_or_default().to_owned(),
        }
    }

    fn expires_at(&self, now: Time) -> u64 {
        now.0.saturating_add(self.seconds.saturating_mul(1_000_000))
    }

    fn assert_is_valid(&self) {
        assert!(
            (1..=LOGIN_SECONDS_MAX).contains(&self.seconds),
            "the lifetime of a login must be from 1 second to 400 days"
        );
        assert!(
            self.roles.iter().map(|role| role.len() + 2).sum::<usize>() <= LOGIN_ROLES_BYTES_MAX,
            "the roles of a login exceed {LOGIN_ROLES_BYTES_MAX} bytes; keep permissions in a table"
        );
        for role in &self.roles {
            assert!(
                !is_reserved(role),
                "a login cannot have the role {role} of onebox; use another name"
            );
        }
    }
}

impl LoginEnded {
    /// Returns the event that ends all logins of a user. In a spec, [`Tx::log_out`] records it, too.
    pub fn new(user: impl Display) -> LoginEnded {
        LoginEnded { user: user.to_string(), login: 0 }
    }
}

impl Apply for LoginIssued {
    fn apply(self, rows: &mut Rows<'_>) {
        let now = rows.now();
        let number = next_number(rows, now);
        rows.put_raw(PLATFORM_TABLE, LAST_LOGIN, &[], &number.to_be_bytes());
        let own = logins_of(rows, &self.user);
        for oldest in &own[..own.len().saturating_sub(LOGINS_PER_USER_MAX - 1)] {
            end(rows, &self.user, *oldest);
        }
        for (user, expired) in expired_logins(rows, now) {
            end(rows, &user, expired);
        }
        let expires_at = self.expires_at(now);
        let LoginIssued { user, roles, kind, .. } = self;
        let stored = Stored { roles, kind, issued_at: now.0, expires_at };
        rows.put_raw(PLATFORM_TABLE, LOGIN, &packed(&(&user, number)), &stored.encode_to_vec());
        rows.put_raw(PLATFORM_TABLE, LOGIN_EXPIRY, &packed(&(expires_at, &user, number)), &[]);
    }
}

impl Apply for LoginEnded {
    fn apply(self, rows: &mut Rows<'_>) {
        let numbers = if self.login == 0 { logins_of(rows, &self.user) } else { vec![self.login] };
        numbers.into_iter().for_each(|number| end(rows, &self.user, number));
    }
}

impl Tx<'_> {
    /// Begins a login for the person with this id, which becomes the name of the caller. Put the
    /// result into the response's field with the option `login_token`.
    ///
    /// # Panics
    /// If a role belongs to the platform, the lifetime is out of range, or the user lacks its kind.
    #[must_use]
    pub fn log_in(&mut self, user: impl Display, login: Login<'_>) -> String {
        let event = LoginIssued::new(user, login);
        event.assert_is_valid();
        let kinds = self.kinds_of_persons();
        let named =
            event.user.split_once(':').filter(|(kind, _)| kinds.iter().any(|it| it == kind));
        let is_erased = match login.bare_kind.map(|kind| (kind, &event.user[..])).or(named) {
            Some((kind, id)) => self.is_person_of_kind_erased(kind, id),
            None if kinds.len() < 2 => self.is_person_erased(&event.user),
            None => panic!(
                "each kind of person has its own ids; log in a user like \"{}:ID\" (see \
                 docs/build/logins.md)",
                kinds[0]
            ),
        };
        person::check_id(&person::of_kind("user", &event.user)).unwrap_or_else(|it| abort_with(it));
        if is_erased || Address::of_caller(&event.user).is_some() {
            let message = "this user cannot log in: the person is erased, or the id is reserved";
            abort_with(Refusal::platform(Code::PermissionDenied, message));
        }
        let claims = Claims {
            user: event.user.clone(),
            roles: event.roles.clone(),
            expires_at: event.expires_at(self.now()) / 1_000_000,
            login: next_number(self, self.now()),
            proof: proof_of(self.caller()).to_owned(),
            ..Claims::default()
        };
        self.record(event);
        claims.ticket()
    }

    /// Ends the login with which the caller has sent this request. A caller without one, as in a
    /// spec, ends all logins under its name.
    pub fn log_out(&mut self) {
        let caller = self.caller();
        self.record(LoginEnded {
            user: caller.name.clone(),
            login: number_of(caller).unwrap_or(0),
        });
    }

    /// Ends all logins of a user, for example after a change of the password or of the roles.
    ///
    /// The user `7` of the kind `customer` can have logins as `7` and as `customer:7`. Unless a
    /// login as `7` states its kind, that name stands for the user 7 of each kind.
    pub fn end_logins(&mut self, user: impl Display) {
        let user = user.to_string();
        let others = self.other_spellings(&user);
        self.record(LoginEnded::new(user));
        for (user, login) in others {
            self.record(LoginEnded { user, login });
        }
    }

    /// Returns the logins of a user under other names, each with its name and its number.
    fn other_spellings(&self, user: &str) -> Vec<(String, u64)> {
        let kinds = self.kinds_of_persons();
        let logins =
            |name: String| logins_of(self, &name).into_iter().map(move |it| (name.clone(), it));
        match user.split_once(':').filter(|(kind, _)| kinds.iter().any(|it| it == kind)) {
            Some((kind, id)) => {
                let is_of_kind = |(_, number): &(String, u64)| {
                    stored(self, id, *number)
                        .is_some_and(|it| it.kind.is_empty() || it.kind == kind)
                };
                logins(id.to_owned()).filter(is_of_kind).collect()
            }
            None => {
                let bare =
                    logins_of(self, user).into_iter().filter_map(|it| stored(self, user, it));
                let named = Vec::from_iter(bare.map(|login| login.kind));
                let is_meant = |kind: &&String| {
                    named.is_empty() || named.iter().any(|it| it.is_empty() || it == *kind)
                };
                let meant = kinds.iter().filter(is_meant);
                meant.flat_map(|kind| logins(format!("{kind}:{user}"))).collect()
            }
        }
    }

    fn kinds_of_persons(&self) -> Vec<String> {
        let kinds =
            self.with_sealer(|it, _| Ok(Vec::from_iter(it.fields.kinds().map(str::to_owned))));
        kinds.unwrap_or_default()
    }
}

/// Returns the number of the login with which a caller has sent its request.
pub fn number_of(caller: &Caller) -> Option<u64> {
    caller.roles.iter().find_map(|role| role.strip_prefix(ROLE_PREFIX)?.parse().ok())
}

fn is_reserved(role: &str) -> bool {
    PLATFORM_ROLES.contains(&role)
        || role.starts_with("onebox-")
        || Address::of_caller(role).is_some()
}

/// Passes a text to the tickets of this caller's request. See [`Claims::proof`].
pub fn add_proof(caller: &mut Caller, proof: &str) {
    caller.roles.push(format!("{PROOF_PREFIX}{proof}"));
}

fn proof_of(caller: &Caller) -> &str {
    caller.roles.last().and_then(|role| role.strip_prefix(PROOF_PREFIX)).unwrap_or_default()
}

/// Returns the caller of a read that has an empty response while this caller's login is valid.
pub fn probe(caller: &Caller) -> Caller {
    let mut probe = caller.clone();
    probe.roles.push(PROBE_ROLE.to_owned());
    probe
}

/// Returns true for the result of [`probe`].
pub fn is_probe(caller: &Caller) -> bool {
    caller.roles.last().is_some_and(|role| role == PROBE_ROLE)
}

/// Refuses a new request whose caller has a login that has ended.
///
/// # Errors
/// A row cannot be read.
#[inline]
pub fn check(
    service: &dyn Service,
    space: &dyn Keyspace,
    (tenant, now): (TenantId, Time),
    caller: &Caller,
) -> Result<Outcome<()>, Fault> {
    let Some(number) = number_of(caller) else { return Ok(Ok(())) };
    let row = space.get(&keyspace::key(tenant, PLATFORM_TABLE, LOGIN, &(&caller.name, number)))?;
    let Some(stored) = row.and_then(|row| Stored::decode(&row[..]).ok()) else {
        return Ok(Err(ended()));
    };
    let roles = caller.roles.iter().filter(|role| !is_own_role(role));
    // A restore may have undone the end of the login.
    let is_valid = roles.eq(&stored.roles)
        && now.0 < stored.expires_at
        && restore_time::since(space, tenant, Time(stored.issued_at), now)?.is_none()
        && !is_erased(
            crate::personal::active_fields(service, space)?,
            space,
            tenant,
            (&stored.kind, &caller.name),
        )?;
    Ok(if is_valid { Ok(()) } else { Err(ended()) })
}

/// Returns the refusal for a request with an ended login.
pub fn ended() -> Refusal {
    Reason::LoginEnded.refusal("the login has ended; log in again")
}

/// A login without a kind is older than the schema's second one, and could belong to either.
fn is_erased(
    fields: Option<&PersonalFields>,
    space: &dyn Keyspace,
    tenant: TenantId,
    (kind, id): (&str, &str),
) -> Result<bool, Fault> {
    let is_kind = |it: &str| fields.is_some_and(|fields| fields.kinds().any(|kind| kind == it));
    let named = id.split_once(':').filter(|(prefix, _)| kind.is_empty() && is_kind(prefix));
    let (kind, id) = named.unwrap_or((kind, id));
    let kind = Some(kind).filter(|kind| !kind.is_empty());
    let candidates = match fields.map(|fields| (fields, fields.person(kind, id))) {
        None => vec![kind.map_or_else(|| id.to_owned(), |kind| person::of_kind(kind, id))],
        Some((_, Ok(person))) => vec![person],
        Some((fields, Err(_))) => fields.kinds().map(|kind| person::of_kind(kind, id)).collect(),
    };
    let persons = Persons::of(space, tenant)?;
    candidates.iter().try_fold(false, |found, it| Ok(found || persons.is_erased(space, it)?))
}

fn packed(fields: &impl crate::Key) -> Vec<u8> {
    foundationdb_tuple::pack(fields)
}

/// A tenant that is erased and created again has no counter, but a later time.
fn next_number(read: &dyn Read, now: Time) -> u64 {
    let row = read.get(PLATFORM_TABLE, LAST_LOGIN, &|_| {});
    let last = row.map(|row| u64::from_be_bytes(row[..].try_into().expect("it has 8 bytes")));
    (last.unwrap_or(0) + 1).max(now.0)
}

/// Returns the numbers, the oldest first.
fn logins_of(read: &dyn Read, user: &str) -> Vec<u64> {
    let (prefix, mut numbers) =
        (keyspace::key(read.tenant(), PLATFORM_TABLE, LOGIN, &user), Vec::new());
    read.scan(&prefix, &keyspace::end_of_prefix(prefix.clone()), &mut |key, _| {
        numbers.extend(keyspace::unpack_first::<u64>(&mut &key[prefix.len()..]));
        ControlFlow::Continue(())
    });
    numbers
}

fn expired_logins(read: &dyn Read, now: Time) -> Vec<(String, u64)> {
    let from = keyspace::key(read.tenant(), PLATFORM_TABLE, LOGIN_EXPIRY, &());
    let mut expired = Vec::new();
    read.scan(&from, &[&from[..], &packed(&now.0)].concat(), &mut |key, _| {
        let fields = foundationdb_tuple::unpack::<(u64, String, u64)>(&key[from.len()..]);
        expired.extend(fields.ok().map(|(_, user, number)| (user, number)));
        if expired.len() < REMOVALS_PER_LOGIN {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    });
    expired
}

fn stored(read: &dyn Read, user: &str, number: u64) -> Option<Stored> {
    let row = read.get(PLATFORM_TABLE, LOGIN, &|out| keyspace::pack_onto(&(user, number), out))?;
    Some(Stored::decode(&row[..]).expect("rows of the platform are valid"))
}

fn end(rows: &mut Rows<'_>, user: &str, number: u64) {
    let Some(stored) = stored(rows, user, number) else { return };
    rows.delete_raw(PLATFORM_TABLE, LOGIN, &packed(&(user, number)));
    rows.delete_raw(PLATFORM_TABLE, LOGIN_EXPIRY, &packed(&(stored.expires_at, user, number)));
}
