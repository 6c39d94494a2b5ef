//! The effects of a move, an erasure, an export, the quota, a push and a staging copy on a kind of
//! platform row. [`row_numbers`](super::row_numbers) declares them for each kind.
//!
//! Invariant: these capabilities have no own lists of rows.

/// The lowest number of a row that the removal of a tenant deletes in ranges.
const FIRST_IN_RANGES: u32 = 2;

/// The declaration of one kind of row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Treatment {
    /// The move of a tenant to another partition.
    pub on_move: Move,
    /// The erasure of a tenant.
    pub tenant_erasure: TenantErasure,
    /// The erasure of a person.
    pub person_erasure: PersonErasure,
    /// The export of a person's data.
    pub export: Export,
    /// A tenant's quota of bytes.
    pub quota: Quota,
    /// A change of the schema.
    pub push: Push,
    /// A staging copy.
    pub staging: Staging,
}

/// The effect of the move of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Move {
    /// The destination receives the row.
    Moves,
    /// The destination computes the row from those that it receives.
    Derived,
    /// The row concerns only this partition. If it is a row of the tenant, the source deletes it.
    Stays,
    /// The source keeps the row until it expires.
    Expires,
}

/// The effect of the erasure of a tenant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TenantErasure {
    /// The removal deletes the rows in ranges.
    Deleted,
    /// The last step of the removal deletes the tenant's only row of this kind.
    DeletedLast,
    /// The rows belong to the partition, and lose their references to the tenant.
    Unlinked,
    /// The rows belong to the partition, and have no content of the tenant.
    Remains,
}

/// The effect of the erasure of a person, which rewrites no row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PersonErasure {
    /// The row has no personal value. It may have the id of a person.
    Impersonal,
    /// The row has messages of the service. Their personal values become unreadable with the key.
    Sealed,
    /// The row also has a text or a hash from outside of the schema, such as an idempotency key or
    /// an error of a receiver. No erasure of a person covers that part.
    FreeText,
}

/// The section in which the export of a person searches the row. The variants are in its order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Export {
    /// No section searches the row.
    Skipped,
    /// The timers.
    Timers,
    /// The runs of workflows, with their journals.
    Runs,
}

/// The share of a row in its tenant's quota of bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Quota {
    /// The key and the value count.
    Counted,
    /// The row does not count, so its kind needs an own limit.
    Free,
}

/// The messages of the service in a row, which a push compares with the next schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Push {
    /// The row has no message of the service.
    Unaffected,
    /// The row has responses to the requests that are under way, and ends with them.
    UnderWay,
    /// The check reads the row together with its run or its import.
    WithParent,
    /// The response to an idempotency key, and the hash of its request.
    Responses,
    /// The hashes of the imported requests.
    Imports,
    /// The response to a message of another service.
    Receipts,
    /// The request of a timer.
    Timers,
    /// A request in an outbox, and its reply.
    Messages,
    /// The reply to an outside call.
    Calls,
    /// The journal of an unfinished run, or the result of a completed one.
    Runs,
}

/// The form of a row in a staging copy. No row that stays may refer to one that is left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Staging {
    /// The row stays as it is. It must have no secret.
    Kept,
    /// The row is left out. The copy writes it anew if it needs one.
    Dropped,
    /// The row is left out, and the operator sees the number of these items.
    Reported(&'static str),
    /// The row of a tenant keeps only its last event.
    NewTenantRow,
    /// The progress of a migration loses the texts of its problems.
    BlankProgress,
    /// A timer loses its personal values.
    BlankTimer,
    /// A followed service keeps only its position.
    OnlyPosition,
}

impl Treatment {
    /// Fails the compilation if the parts contradict each other.
    pub(super) const fn check(&self, number: u32) {
        let is_impersonal = matches!(self.person_erasure, PersonErasure::Impersonal);
        let is_last = matches!(self.tenant_erasure, TenantErasure::DeletedLast);
        let is_of_tenant = is_last || matches!(self.tenant_erasure, TenantErasure::Deleted);
        assert!(
            is_impersonal || !matches!(self.staging, Staging::Kept),
            "a staging copy keeps only impersonal rows unchanged"
        );
        assert!(
            !is_impersonal || matches!(self.export, Export::Skipped),
            "a row in the export of a person is not impersonal"
        );
        assert!(
            is_of_tenant || !matches!(self.person_erasure, PersonErasure::Sealed),
            "a row with personal values must end with its tenant"
        );
        assert!(
            is_of_tenant || matches!(self.on_move, Move::Stays | Move::Derived),
            "a move copies only rows of the tenant"
        );
        assert!(
            matches!(self.quota, Quota::Free) || matches!(self.on_move, Move::Moves),
            "a counted row must move with its tenant"
        );
        assert!(
            !matches!(self.person_erasure, PersonErasure::Sealed)
                || !matches!(self.push, Push::Unaffected),
            "a push affects a row with messages of the service"
        );
        // A range of the removal reaches from one number to the end of the tenant.
        assert!(is_last == (number < FIRST_IN_RANGES), "only the first rows can be deleted last");
        assert!(
            !matches!(self.on_move, Move::Expires) || number == FIRST_IN_RANGES,
            "only the first row of the ranges can outlast a move"
        );
    }
}
