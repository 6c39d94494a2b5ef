//! Erases a person for an operator, and activates a keyring in a cluster without encryption.
//!
//! The erasure by a feature writes the same rows. In both cases, the key then joins the
//! [obsolete keys](obsolete_keys), which each holder of a keyring destroys.

pub mod obsolete_keys;
pub mod required_keyring;
pub(super) mod row_sealing;

use onebox_service::attempt::Reply;
use onebox_service::execute::RecordedEvents;
use onebox_service::mutant::mutant;
use onebox_service::person::{self, PersonKeys, Sealing};
use onebox_service::{Code, Event, Fault, Keyspace, PersonErased, TenantId, personal};
use prost::Message;

use self::obsolete_keys::{ObsoleteKeys, UnlistedKeys};
use super::seam::{
    AfterFault, Command, CommandError, EntryContext, LeaderContext, MessageRecord, Place, Policy,
    Response, Room, RunsOn, find_tenant, refuse,
};
use crate::log::entry::RecordKind;
use crate::tenants::directory;
use crate::writer::StateWriter;

/// A command about a person, or about the keys of all persons.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PersonCommand {
    /// Selects the command.
    #[prost(enumeration = "PersonAction", tag = "1")]
    pub action: i32,
    /// The name of the tenant.
    #[prost(string, tag = "2")]
    pub tenant: String,
    /// The id of the person. Without a `kind`, it is a result of [`person::of_kind`].
    #[prost(string, tag = "3")]
    pub person: String,
    /// The id of the sender's keyring. 0 accepts an erasure that destroys no key.
    #[prost(fixed64, tag = "4")]
    pub keyring: u64,
    /// The number of obsolete keys that the sender has destroyed.
    #[prost(uint64, tag = "5")]
    pub after: u64,
    /// The kind of the person. It can be empty while the schema has only one.
    #[prost(string, optional, tag = "6")]
    pub kind: Option<String>,
}

/// The actions of a [`PersonCommand`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
pub enum PersonAction {
    /// Returns the [`PersonStatus`].
    Read = 0,
    /// Erases the person, and returns the [`PersonStatus`].
    Erase = 1,
    /// Returns the [`KeyStatus`] of the receiving node, in any partition.
    InspectKey = 2,
    /// Returns the next committed [`ObsoleteKeys`].
    ListKeys = 3,
    /// Lets the keyring seal all new values of the partition. All nodes must have it.
    ActivateKeyring = 4,
}

/// A person in the rows of the tenant.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PersonStatus {
    /// The log time of the erasure.
    #[prost(fixed64, optional, tag = "1")]
    pub erased_at: Option<u64>,
    /// The id of the keyring that seals new values; 0 for none.
    #[prost(fixed64, tag = "2")]
    pub keyring: u64,
    /// Values from before this log time have public keys. 0 in an encrypted cluster.
    #[prost(fixed64, tag = "3")]
    pub activated_at: u64,
    /// The schema marks a field as personal.
    #[prost(bool, tag = "4")]
    pub has_personal_fields: bool,
    /// The kind and the id, as [`person::of_kind`] joins them. Empty from release 0.3.0.
    #[prost(string, tag = "5")]
    pub person: String,
}

/// A person in the keyring of one node.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct KeyStatus {
    /// The id of the keyring; 0 for none.
    #[prost(fixed64, tag = "1")]
    pub keyring: u64,
    /// The key of the person is durably destroyed.
    #[prost(bool, tag = "2")]
    pub is_destroyed: bool,
}

impl Command for PersonCommand {
    fn policy(&self) -> Policy {
        let write = Policy {
            runs_on: RunsOn::Writer,
            is_refused_if_fenced: true,
            needs_disk_space: false,
            needs_room: Room::InEntry,
            after_fault: AfterFault::Retry,
        };
        let local = Policy { is_refused_if_fenced: false, ..write };
        match self.action() {
            PersonAction::Erase | PersonAction::ActivateKeyring => write,
            PersonAction::Read => Policy { needs_room: Room::ForResponse, ..write },
            PersonAction::InspectKey | PersonAction::ListKeys => {
                Policy { runs_on: RunsOn::AnyReplica, needs_room: Room::None, ..local }
            }
        }
    }

    fn execute(self, leader: &mut impl LeaderContext) -> Result<Response, CommandError> {
        let immediate = |response| Response::Immediate(Reply::Done { response, repeated: false });
        Ok(match self.action() {
            PersonAction::Read => {
                let writer = leader.entry().writer;
                Response::done(&self.with_kind(writer)?.status(writer)?)
            }
            PersonAction::Erase => {
                Response::done(&self.with_kind(leader.entry().writer)?.erase(leader)?)
            }
            PersonAction::InspectKey => {
                immediate(self.inspect_key(leader.published().person_keys()).encode_to_vec())
            }
            PersonAction::ListKeys => {
                immediate(ObsoleteKeys::read(leader.published(), self.after)?.encode_to_vec())
            }
            PersonAction::ActivateKeyring => self.activate(leader).map(|()| Response::done(&()))?,
        })
    }
}

impl PersonCommand {
    /// Returns the response to [`PersonAction::InspectKey`] of a node with these keys.
    #[must_use]
    pub fn inspect_key(&self, keys: Option<&PersonKeys>) -> KeyStatus {
        keys.map_or_else(KeyStatus::default, |keys| KeyStatus {
            keyring: keys.id(),
            is_destroyed: keys.is_destroyed(keys.address(&self.tenant, &self.person)),
        })
    }

    /// Joins the id and the kind, which the active schema must have.
    fn with_kind(self, writer: &StateWriter) -> Result<PersonCommand, CommandError> {
        let Some(kind) = &self.kind else { return Ok(self) };
        let person = match personal::active_fields(&*writer.service, &writer.state)? {
            Some(fields) => fields.typed_person(kind, &self.person),
            None if kind.is_empty() => return Ok(self),
            None => {
                let message = "the schema marks no field as personal, so it has no kind of person";
                return refuse(Code::InvalidArgument, message);
            }
        };
        Ok(PersonCommand { person: person.map_err(CommandError::Refused)?, kind: None, ..self })
    }

    fn status(&self, writer: &StateWriter) -> Result<PersonStatus, CommandError> {
        let space = &writer.state;
        person::check_id(&self.person).map_err(CommandError::Refused)?;
        let tenant = find_tenant(space, &self.tenant)?;
        Ok(PersonStatus {
            erased_at: person::erased_at(space, tenant, &self.person)?.map(|time| time.0),
            keyring: sealing_keys(space)?.map_or(0, PersonKeys::id),
            activated_at: Sealing::read(space)?.activated_at,
            has_personal_fields: personal::active_fields(&*writer.service, space)?.is_some(),
            person: self.person.clone(),
        })
    }

    fn erase(&self, leader: &mut impl LeaderContext) -> Result<PersonStatus, CommandError> {
        if let Some(status) = self.erase_in_erased_tenant(leader)? {
            return Ok(status);
        }
        check_keyring(self.status(leader.entry().writer)?.keyring, self.keyring)?;
        let state = &leader.entry().writer.state;
        let tenant = find_tenant(state, &self.tenant)?;
        let address = sealing_keys(state)?.map(|keys| keys.address(&self.tenant, &self.person).0);
        // A repetition is logged, too, because the first erasure may have preceded the keyring.
        let entry = &mut leader.begin_entry()?;
        entry.log(tenant, &PersonErased { person: self.person.clone(), address })?;
        let mut erasure = RecordedEvents::default();
        erasure.push_encoded(PersonErased::ID, &[]);
        entry.end_rollbacks(&erasure)?;
        self.status(entry.writer)
    }

    /// `tenant erase --rows-only` leaves the values in the files, under the keys of persons.
    fn erase_in_erased_tenant(
        &self,
        leader: &mut impl LeaderContext,
    ) -> Result<Option<PersonStatus>, CommandError> {
        let writer = leader.entry().writer;
        let state = &writer.state;
        if directory::erased_refusal(state, &self.tenant)?.is_none() {
            return Ok(None);
        }
        let Some(keys) = sealing_keys(state)?.filter(|keys| !keys.encrypts_all()) else {
            return Ok(None);
        };
        person::check_id(&self.person).map_err(CommandError::Refused)?;
        check_keyring(keys.id(), self.keyring)?;
        let address = keys.address(&self.tenant, &self.person);
        let status = PersonStatus {
            erased_at: None,
            keyring: keys.id(),
            activated_at: Sealing::read(state)?.activated_at,
            has_personal_fields: personal::active_fields(&*writer.service, state)?.is_some(),
            person: self.person.clone(),
        };
        let entry = &mut leader.begin_entry()?;
        entry.log(TenantId::PLATFORM, &UnlistedKeys::without_tenant(address))?;
        Ok(Some(PersonStatus { erased_at: Some(entry.writer.open.time.0), ..status }))
    }

    fn activate(&self, leader: &mut impl LeaderContext) -> Result<(), CommandError> {
        let state = &leader.entry().writer.state;
        if state.person_keys().is_none_or(|keys| keys.id() != self.keyring) {
            let message = "the leader lacks this keyring; restart all nodes with a copy of it";
            return refuse(Code::FailedPrecondition, message);
        }
        if sealing_keys(state)?.is_some() {
            return Ok(());
        }
        if Sealing::read(state)?.generation > 0 {
            return refuse(Code::FailedPrecondition, "a staging copy has no keyring for persons");
        }
        let entry = &mut leader.begin_entry()?;
        let activated_at = entry.writer.open.time.0;
        let sealing = Sealing { keyring: self.keyring, activated_at, generation: 0 };
        Ok(entry.log(TenantId::PLATFORM, &sealing)?)
    }
}

/// Returns the keys that seal new values, unless these are public.
fn sealing_keys(space: &dyn Keyspace) -> Result<Option<&PersonKeys>, CommandError> {
    let sealing = Sealing::read(space)?;
    match space.person_keys().filter(|keys| sealing.accepts(keys)) {
        keys if !sealing.is_protected(keys) => Ok(None),
        None => refuse(Code::FailedPrecondition, sealing.missing_keyring().to_string()),
        keys => Ok(keys),
    }
}

/// Refuses an erasure that would do less or more than its sender expects.
fn check_keyring(active: u64, sent: u64) -> Result<(), CommandError> {
    let message = match (active, sent) {
        _ if active == sent => return Ok(()),
        (0, _) => "no keyring seals the personal fields of this cluster, so its files would keep \
                   the data; run `keyring activate`, or add --rows-only"
            .to_owned(),
        (_, 0) => "--rows-only is for clusters without a keyring".to_owned(),
        _ => format!("the cluster has the keyring {active:016x}, not {sent:016x}"),
    };
    refuse(Code::FailedPrecondition, message + " (see docs/operate/persons.md)")
}

impl MessageRecord for PersonErased {
    const KIND: RecordKind = RecordKind::ErasePerson;
    const DESCRIPTION: &'static str = "the erasure of a person";

    fn apply(&self, entry: &mut EntryContext<'_>, place: Place) -> Result<(), Fault> {
        if mutant("erasure hides another person") {
            let (kind, id) = person::kind_and_id(&self.person);
            let other = PersonErased::of_kind(kind, id.parse().map_or(0, |id: u64| id + 1));
            other.write_rows(&mut entry.writer.state, place.tenant, place.time)?;
        }
        self.write_rows(&mut entry.writer.state, place.tenant, place.time)
    }
}

impl MessageRecord for Sealing {
    const KIND: RecordKind = RecordKind::ActivateKeyring;
    const DESCRIPTION: &'static str = "the id of a keyring";

    fn apply(&self, entry: &mut EntryContext<'_>, _: Place) -> Result<(), Fault> {
        self.write(&mut entry.writer.state)
    }
}
