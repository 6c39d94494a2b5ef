//! The encoding of refusals, for the log, the request table and messages between nodes.

use onebox_service::{Code, Refusal, Schema, WRONG_PARTITION, released_texts};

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
    /// The encoded refusal message of the schema, or the reason of the platform.
    #[prost(bytes = "vec", tag = "4")]
    pub detail: Vec<u8>,
    /// True for `Reply::RefusedEarlier`. Only replies to other nodes set it, and no row has it.
    #[prost(bool, tag = "5")]
    pub repeated: bool,
}

impl From<Refusal> for RefusalMessage {
    fn from(Refusal { code, kind, message, detail }: Refusal) -> RefusalMessage {
        RefusalMessage {
            code: code as u32,
            kind: kind.to_owned(),
            message,
            detail,
            repeated: false,
        }
    }
}

impl RefusalMessage {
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
                released_texts::refusal(code, self.message)
            }
            None if self.kind.is_empty() => {
                Refusal { code, kind: "", message: self.message, detail: self.detail }
            }
            // A refusal of a newer build.
            None => Refusal::platform(code, self.message),
        }
    }
}
