//! The reasons for refusals of the platform on which a program branches. Their messages are only
//! for people.
//!
//! Invariant: a name or a number never changes. Callers receive the name. Rows and messages between
//! nodes have the number.

use super::refusal::{Code, Refusal};

macro_rules! reasons {
    ($($(#[$doc:meta])+ $reason:ident = $number:literal, $name:literal, $code:ident;)+) => {
        /// Distinguishes refusals of the platform that have the same [`Code`].
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(u32)]
        pub enum Reason {
            $($(#[$doc])+ $reason = $number,)+
        }

        impl Reason {
            /// All reasons.
            pub const ALL: &[Reason] = &[$(Reason::$reason),+];

            /// Returns the name, for example `TENANT_MISSING`.
            pub fn name(self) -> &'static str {
                match self {
                    $(Reason::$reason => $name,)+
                }
            }

            /// Returns the code of the refusals with this reason.
            pub fn code(self) -> Code {
                match self {
                    $(Reason::$reason => Code::$code,)+
                }
            }
        }
    };
}

reasons! {
    /// A queue of a node is full.
    Overloaded = 1, "OVERLOADED", ResourceExhausted;
    /// The tenant, or the callers without a token, have exceeded their rate.
    RateExceeded = 2, "RATE_EXCEEDED", ResourceExhausted;
    /// The tenant has its quota of waiting messages or of idempotency keys.
    BacklogFull = 3, "BACKLOG_FULL", ResourceExhausted;
    /// No tenant has this name.
    TenantMissing = 4, "TENANT_MISSING", NotFound;
    /// The tenant was erased.
    TenantErased = 5, "TENANT_ERASED", NotFound;
    /// The delivery waits for an operator, for example because its code has stopped a node.
    DeliveryParked = 6, "DELIVERY_PARKED", Aborted;
    /// A restore has broken the numbering of the messages between two tenants.
    NumberingBroken = 7, "NUMBERING_BROKEN", DataLoss;
    /// The log no longer has a parked event.
    EventGivenUp = 8, "EVENT_GIVEN_UP", OutOfRange;
    /// The command or the import needs a newer format of the cluster.
    FormatInactive = 9, "FORMAT_INACTIVE", FailedPrecondition;
    /// The partition has the newest version of `apply`.
    AlreadyActive = 10, "ALREADY_ACTIVE", FailedPrecondition;
    /// The node has yet to compile the function of the method.
    Compiling = 11, "COMPILING", Unavailable;
    /// The row of an import has taken effect earlier.
    ImportedEarlier = 12, "IMPORTED_EARLIER", AlreadyExists;
    /// A value is too long for the key of a table.
    KeyTooLong = 13, "KEY_TOO_LONG", InvalidArgument;
    /// The import refuses this row and all further ones.
    ImportStopped = 14, "IMPORT_STOPPED", FailedPrecondition;
    /// Another row has the same values in a unique index.
    ValueTaken = 15, "VALUE_TAKEN", AlreadyExists;
    /// The node has yet to load an index on a personal field.
    IndexLoading = 20, "INDEX_LOADING", Unavailable;
    /// A restore or an erasure may have changed the person of a step or of its idempotency key.
    CallKeysUncertain = 21, "CALL_KEYS_UNCERTAIN", FailedPrecondition;
    /// A run with work for other persons does not catch the failed call of an erased person.
    CallOfErasedPerson = 25, "CALL_OF_ERASED_PERSON", FailedPrecondition;
    /// The login of the caller has expired or was ended, or its person is erased.
    LoginEnded = 26, "LOGIN_ENDED", Unauthenticated;
}

impl Reason {
    /// Returns `None` for the name of a newer release.
    pub fn from_name(name: &str) -> Option<Reason> {
        Reason::ALL.iter().copied().find(|reason| reason.name() == name)
    }

    /// Returns `None` for 0, and for the number of a newer release.
    pub fn from_number(number: u32) -> Option<Reason> {
        Reason::ALL.iter().copied().find(|reason| *reason as u32 == number)
    }

    /// Creates a refusal with this reason.
    pub fn refusal(self, message: impl Into<String>) -> Refusal {
        Refusal { detail: self.detail().to_vec(), ..Refusal::platform(self.code(), message) }
    }

    /// Returns the reason of a refusal by the platform, if it has one.
    pub fn of(refusal: &Refusal) -> Option<Reason> {
        let detail = refusal.kind.is_empty().then_some(&refusal.detail[..])?;
        Reason::ALL.iter().copied().find(|reason| reason.detail() == detail)
    }

    /// Returns true if a refusal has this reason.
    pub fn explains(self, refusal: &Refusal) -> bool {
        refusal.kind.is_empty() && refusal.detail == self.detail()
    }

    /// Returns true if the refusal ends by itself once the load falls.
    pub fn is_load(self) -> bool {
        matches!(self, Reason::Overloaded | Reason::RateExceeded | Reason::BacklogFull)
    }

    fn detail(self) -> &'static [u8] {
        // Released nodes compare this marker.
        if self == Reason::TenantErased { b"erased" } else { self.name().as_bytes() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reason_survives_each_encoding_with_any_message() {
        for &reason in Reason::ALL {
            let refusal = reason.refusal("other words");
            assert_eq!(Reason::of(&refusal), Some(reason));
            assert_eq!(Reason::from_name(reason.name()), Some(reason));
            assert_eq!(Reason::from_number(reason as u32), Some(reason));
            assert_eq!(Reason::of(&Refusal { kind: "shop.v1.SoldOut", ..refusal }), None);
        }
    }
}
