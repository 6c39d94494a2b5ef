//! The encoding of refusals, for the log, the request table and messages between nodes.

use onebox_service::{Code, Reason, Refusal, Schema, WRONG_PARTITION, released_texts};

/// An encoded [`Refusal`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct RefusalMessage {
    /// The gRPC status code.
    #[prost(uint32, tag = "1")]
    pub code: u32,
    /// The full name of the refusal's message in the schema. Empty for refusals of the platform,
    /// except for the one that names the partition of a tenant.
    #[prost(string, tag = "2")]
    pub kind: String,
    /// The text for people.
    #[prost(string, tag = "3")]
    pub message: String,
    /// The encoded refusal message of the schema, or the marker of an erased tenant.
    #[prost(bytes = "vec", tag = "4")]
    pub detail: Vec<u8>,
    /// True for `Reply::RefusedEarlier`. Only replies to other nodes set it, and no row has it.
    #[prost(bool, tag = "5")]
    pub repeated: bool,
    /// The number of the [`Reason`], or 0. A released gateway would pass a `detail` on to its caller.
    #[prost(uint32, tag = "6")]
    pub reason_number: u32,
}

impl From<Refusal> for RefusalMessage {
    fn from(refusal: Refusal) -> RefusalMessage {
        let reason = Reason::of(&refusal).filter(|reason| *reason != Reason::TenantErased);
        let Refusal { code, kind, message, detail } = refusal;
        RefusalMessage {
            code: code as u32,
            kind: kind.to_owned(),
            message,
            detail: if reason.is_some() { Vec::new() } else { detail },
            repeated: false,
            reason_number: reason.map_or(0, |reason| reason as u32),
        }
    }
}

impl RefusalMessage {
    /// The numbers of the fields `message` and `detail`.
    pub(crate) const PERSONAL_FIELDS: [u32; 2] = [3, 4];

    /// Returns the refusal. A refusal that the schema does not have becomes one of the platform.
    pub fn refusal(self, schema: &Schema) -> Refusal {
        let code =
            Code::ALL.into_iter().find(|code| *code as u32 == self.code).unwrap_or(Code::Internal);
        match schema.refusals.iter().find(|known| known.name == self.kind) {
            None if self.kind == WRONG_PARTITION => {
                Refusal { code, kind: WRONG_PARTITION, message: self.message, detail: self.detail }
            }
            Some(known) => {
                Refusal { code, kind: known.name, message: self.message, detail: self.detail }
            }
            None if self.kind.is_empty() && self.detail.is_empty() => {
                match Reason::from_number(self.reason_number) {
                    Some(reason) => reason.refusal(self.message),
                    None => released_texts::refusal(code, self.message),
                }
            }
            None if self.kind.is_empty() => {
                Refusal { code, kind: "", message: self.message, detail: self.detail }
            }
            // A refusal of a newer build.
            None => Refusal::platform(code, self.message),
        }
    }
}
