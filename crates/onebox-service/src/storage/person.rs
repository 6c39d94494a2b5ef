//! Seals and opens the values of personal fields. Each person has an own key.
//!
//! A person is an id within a tenant. A stored value is a *token*, which contains that id and the
//! encrypted value. The key follows from the name of the tenant and from the id, so it needs no row,
//! and survives moves and restores.
//!
//! Invariant: an erasure changes no token. A row hides the values from its commit on, and the
//! destruction of the key then makes them unreadable in all old copies.
//!
//! Events and rows of the schema have a token in each personal field, so that `apply` can copy it.
//! Every other stored message is an `envelope`, which opens without a schema.
//!
//! Reading order: `fields` finds the values with the help of `descriptors`, `sealer` seals them for
//! one request, and `handles` guards the bodies of workflows. `owners` lists the values that a
//! request has met, and `escapes` finds them in the text of an error. `comparisons` guards `==` in
//! Rust. `doubts` finds the work that must wait after an erasure. `older` and `respelling` concern
//! the values from before a mark or a keyring, and `legacy` those whose message names no owner.

pub(crate) mod comparisons;
pub(crate) mod descriptors;
pub(crate) mod doubts;
pub(crate) mod envelope;
mod escapes;
pub(crate) mod fields;
pub(crate) mod handles;
mod keys;
mod kind;
mod legacy;
pub(crate) mod older;
pub(crate) mod owners;
pub(crate) mod respelling;
pub(crate) mod sealer;
mod spelling;
mod successors;
mod token;
pub mod token_map;
mod tree;
mod withheld;

use prost::Message;

pub use self::keys::PersonKeys;
pub use self::kind::{FIRST_KIND, display, kind_and_id, of_kind};
use self::token::Header;
pub use self::token::{MARK, erased_token, is_sealed, owner_of_value, person_of};
pub use self::tree::{KeyAddress, PersonTree};
use super::keyspace::{self, PLATFORM_TABLE};
use super::row_numbers::{ERASED_PERSON, SEALING, TENANT_NAME};
use crate::{Code, Failure, Fault, FaultKind, Keyspace, KeyspaceMut, Refusal, TenantId, Time};

/// The length of the id of a person, as text.
pub const PERSON_BYTES_MAX: usize = 128;
/// The length of the name of a kind of person.
const KIND_BYTES_MAX: usize = 32;

/// The row that selects the keys of new values. An encrypted cluster needs none.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct Sealing {
    /// The id of the keyring that a cluster without encryption has activated; 0 for none.
    #[prost(fixed64, tag = "1")]
    pub keyring: u64,
    /// The log time of that activation.
    #[prost(fixed64, tag = "2")]
    pub activated_at: u64,
    /// The number of staging copies between production and this cluster.
    #[prost(uint32, tag = "3")]
    pub generation: u32,
}

/// The persons of one tenant.
#[derive(Debug, Clone)]
pub struct Persons {
    tenant: TenantId,
    name: String,
    sealing: Sealing,
    /// Never the keys of another keyring than the activated one.
    keys: Option<PersonKeys>,
}

/// The content of a stored value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Opened {
    /// The clear value.
    Value(Vec<u8>),
    /// The person is erased, or the value belongs to the original of this staging copy.
    Erased,
    /// The value is no token.
    NotSealed,
    /// The value has the form of a token, but this tenant has not sealed it.
    Foreign,
}

/// The reason why a value cannot be sealed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SealError {
    /// The person with this id is erased.
    Erased(String),
    /// The id is empty, or exceeds [`PERSON_BYTES_MAX`].
    InvalidPerson,
    /// A row cannot be read, or the node lacks the keyring.
    Fault(Fault),
}

impl Persons {
    /// Reads the name of a tenant, and selects its keys.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn of(space: &dyn Keyspace, tenant: TenantId) -> Result<Persons, Fault> {
        let key = keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, TENANT_NAME, &tenant.0);
        let name = space.get(&key)?;
        let name = String::from_utf8_lossy(name.as_deref().unwrap_or(b"default"));
        Ok(Persons::named(tenant, &name, &Sealing::read(space)?, space.person_keys()))
    }

    /// Like [`Persons::of`], for a caller without the rows of the partition.
    #[must_use]
    pub fn named(
        tenant: TenantId,
        name: &str,
        sealing: &Sealing,
        keys: Option<&PersonKeys>,
    ) -> Persons {
        let keys = keys.filter(|keys| sealing.accepts(keys)).cloned();
        Persons { tenant, name: name.to_owned(), sealing: *sealing, keys }
    }

    /// Returns true if a keyring seals new values. Otherwise their keys are public.
    #[must_use]
    pub fn is_protected(&self) -> bool {
        self.sealing.is_protected(self.keys.as_ref())
    }

    /// Returns true in a staging copy, in which the values of the original open as erased.
    pub(crate) fn is_staging_copy(&self) -> bool {
        self.sealing.generation > 0
    }

    /// Returns the token of a value. Equal values of a person have equal tokens. The empty value
    /// stays empty.
    ///
    /// # Errors
    /// See [`SealError`].
    pub fn seal(
        &self,
        space: &dyn Keyspace,
        person: &str,
        clear: &[u8],
    ) -> Result<String, SealError> {
        if clear.is_empty() {
            return Ok(String::new());
        }
        check_id(person).map_err(|_| SealError::InvalidPerson)?;
        let generation = self.sealing.generation;
        let header = Header { is_protected: self.is_protected(), generation, person };
        match self.secret(space, header)? {
            Some(secret) => Ok(token::seal(&secret, &self.name, header, clear)),
            None => Err(SealError::Erased(person.to_owned())),
        }
    }

    /// Returns the content of a stored value.
    ///
    /// # Errors
    /// A row cannot be read, or the node lacks the keyring.
    pub fn open(&self, space: &dyn Keyspace, stored: &[u8]) -> Result<Opened, Fault> {
        let body = token::body(stored);
        let Some((header, encrypted)) = body.as_deref().and_then(Header::split) else {
            return Ok(Opened::NotSealed);
        };
        if header.generation < self.sealing.generation || token::is_erased(encrypted) {
            return Ok(Opened::Erased);
        }
        // A forged token must not cause a fault in a cluster without a keyring.
        if header.is_protected && self.keys.is_none() && !self.is_protected() {
            return Ok(Opened::Foreign);
        }
        let Some(secret) = self.secret(space, header)? else { return Ok(Opened::Erased) };
        let clear = token::open(&secret, &self.name, header, encrypted);
        Ok(clear.map_or(Opened::Foreign, Opened::Value))
    }

    /// Returns true if the tenant has erased a person, or if the key is destroyed. Only the latter
    /// holds after the restore of an older backup.
    ///
    /// # Errors
    /// A row cannot be read.
    pub fn is_erased(&self, space: &dyn Keyspace, person: &str) -> Result<bool, Fault> {
        // A staging copy may give the ids of its original to other persons.
        let keys = self.keys.as_ref().filter(|_| self.sealing.generation == 0);
        // The row comes first, so that a replay sees which persons a request has tested.
        Ok(erased_at(space, self.tenant, person)?.is_some()
            || keys.is_some_and(|keys| keys.is_destroyed(keys.address(&self.name, person))))
    }

    /// Returns the address of the key that an erasure must destroy, unless the keys are public.
    ///
    /// # Errors
    /// The node lacks the keyring.
    pub fn address(&self, person: &str) -> Result<Option<KeyAddress>, Fault> {
        let address = || self.keyring().map(|keys| keys.address(&self.name, person));
        self.is_protected().then(address).transpose()
    }

    /// Returns `None` for an erased person.
    fn secret(&self, space: &dyn Keyspace, of: Header<'_>) -> Result<Option<tree::Secret>, Fault> {
        if !of.is_protected {
            return Ok((!self.is_erased(space, of.person)?).then(tree::Secret::default));
        }
        if erased_at(space, self.tenant, of.person)?.is_some() {
            return Ok(None);
        }
        self.keyring().map(|keys| keys.secret(keys.address(&self.name, of.person)))
    }

    fn keyring(&self) -> Result<&PersonKeys, Fault> {
        self.keys.as_ref().ok_or_else(|| self.sealing.missing_keyring())
    }
}

impl Sealing {
    /// Reads the row.
    ///
    /// # Errors
    /// The row cannot be read.
    pub fn read(space: &dyn Keyspace) -> Result<Sealing, Fault> {
        let Some(row) = space.get(&Sealing::key())? else { return Ok(Sealing::default()) };
        Ok(Sealing::decode(&row[..]).expect("rows of the platform are valid"))
    }

    /// Writes the row.
    ///
    /// # Errors
    /// The previous row cannot be read.
    pub fn write(&self, space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
        space.put(&Sealing::key(), &self.encode_to_vec())
    }

    /// Returns true if a keyring seals new values, on a node with these keys.
    #[must_use]
    pub fn is_protected(&self, keys: Option<&PersonKeys>) -> bool {
        self.generation == 0 && (self.keyring != 0 || keys.is_some_and(PersonKeys::encrypts_all))
    }

    /// Returns false if the cluster has activated another keyring.
    #[must_use]
    pub fn accepts(&self, keys: &PersonKeys) -> bool {
        self.keyring == 0 || self.keyring == keys.id()
    }

    /// Returns true if a node with these keys lacks the activated keyring.
    #[must_use]
    pub fn is_keyring_missing(&self, keys: Option<&PersonKeys>) -> bool {
        self.is_protected(None) && keys.is_none_or(|keys| !self.accepts(keys))
    }

    /// Returns the fault of a node that lacks the activated keyring.
    #[must_use]
    pub fn missing_keyring(&self) -> Fault {
        let detail = format!(
            "they need the keyring {:016x}; copy it from a node, and set keyring and master_key, \
             or set data to the directory beside its folder DIR-keys (see docs/operate/persons.md)",
            self.keyring
        );
        Fault::new(FaultKind::Keyring, "use", "personal fields", detail)
    }

    fn key() -> Vec<u8> {
        keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, SEALING, &())
    }
}

/// Makes a partition a staging copy: all earlier tokens open as erased, and new ones have public keys.
///
/// # Errors
/// A row cannot be read.
pub fn withhold_all(space: &mut dyn KeyspaceMut) -> Result<(), Fault> {
    let generation = Sealing::read(space)?.generation + 1;
    Sealing { generation, ..Sealing::default() }.write(space)
}

/// Returns the token with which a staging copy replaces a stored value. It opens as erased after
/// [`withhold_all`], and anybody can decrypt its `content`.
#[must_use]
pub fn withheld_token(stored: &[u8], content: &[u8]) -> String {
    let person = person_of(stored).unwrap_or_else(|| "-".to_owned());
    let header = Header { is_protected: false, generation: 0, person: &person };
    token::seal(&tree::Secret::default(), "", header, content)
}

/// Checks the length of the id of a person.
///
/// # Errors
/// The id is empty or too long.
pub fn check_id(person: &str) -> Result<(), Refusal> {
    let (kind, id) = kind_and_id(person);
    let is_valid = (1..=PERSON_BYTES_MAX).contains(&id.len()) && kind.len() <= KIND_BYTES_MAX;
    if is_valid { Ok(()) } else { Err(invalid_id()) }
}

fn invalid_id() -> Refusal {
    let message = format!("the id of a person must have 1 to {PERSON_BYTES_MAX} bytes");
    Refusal::platform(Code::InvalidArgument, message)
}

/// Returns the key of the row that marks a person as erased.
#[must_use]
pub fn erased_key(tenant: TenantId, person: &str) -> Vec<u8> {
    keyspace::key(tenant, PLATFORM_TABLE, ERASED_PERSON, &person)
}

/// Reverses [`erased_key`]. Returns `None` for the keys of other rows.
#[must_use]
pub fn erased_by_key(key: &[u8]) -> Option<(TenantId, String)> {
    let key = keyspace::split(key)?;
    (key.table == PLATFORM_TABLE && key.index == ERASED_PERSON).then_some(())?;
    Some((key.tenant, foundationdb_tuple::unpack(key.fields).ok()?))
}

/// Returns the log time at which a tenant erased a person.
///
/// # Errors
/// The row cannot be read.
pub fn erased_at(
    space: &dyn Keyspace,
    tenant: TenantId,
    person: &str,
) -> Result<Option<Time>, Fault> {
    let row = space.get(&erased_key(tenant, person))?;
    Ok(row.map(|row| Time(u64::from_be_bytes(row[..].try_into().expect("a time has 8 bytes")))))
}

impl From<Fault> for SealError {
    fn from(fault: Fault) -> SealError {
        SealError::Fault(fault)
    }
}

impl From<SealError> for Failure {
    fn from(error: SealError) -> Failure {
        match error {
            SealError::Erased(person) => Failure::Refused(Refusal::platform(
                Code::FailedPrecondition,
                format!(
                    "the person {:?} is erased; leave the personal fields empty, or use another id",
                    display(&person)
                ),
            )),
            SealError::InvalidPerson => Failure::Refused(invalid_id()),
            SealError::Fault(fault) => Failure::Fault(fault),
        }
    }
}
