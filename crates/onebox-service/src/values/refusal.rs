//! Refusals: typed errors that a feature or query returns instead of a response. A refused request
//! has no effect.

use prost::Message;

use super::reason::Reason;

/// The status code of a refusal. Numbers, names and meanings are those of gRPC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(i32)]
pub enum Code {
    /// The outcome is unknown. The caller can query the request status by request id.
    Unknown = 2,
    /// The request is invalid, independent of the stored data.
    InvalidArgument = 3,
    /// The deadline passed before the response arrived.
    DeadlineExceeded = 4,
    /// An object named in the request does not exist.
    NotFound = 5,
    /// The object to create exists already.
    AlreadyExists = 6,
    /// The caller does not have the permission.
    PermissionDenied = 7,
    /// A limit or quota is exceeded.
    ResourceExhausted = 8,
    /// The stored data does not allow the operation.
    FailedPrecondition = 9,
    /// The request conflicts with another request.
    Aborted = 10,
    /// A value is outside of the valid range.
    OutOfRange = 11,
    /// The method does not exist.
    Unimplemented = 12,
    /// A bug in the service or in onebox.
    Internal = 13,
    /// The service is temporarily unavailable. The caller should retry.
    Unavailable = 14,
    /// Stored data is corrupt.
    DataLoss = 15,
    /// The caller is not authenticated.
    Unauthenticated = 16,
}

impl Code {
    /// All codes, sorted by number.
    pub const ALL: [Code; 15] = [
        Code::Unknown,
        Code::InvalidArgument,
        Code::DeadlineExceeded,
        Code::NotFound,
        Code::AlreadyExists,
        Code::PermissionDenied,
        Code::ResourceExhausted,
        Code::FailedPrecondition,
        Code::Aborted,
        Code::OutOfRange,
        Code::Unimplemented,
        Code::Internal,
        Code::Unavailable,
        Code::DataLoss,
        Code::Unauthenticated,
    ];

    /// Returns the gRPC name of the code, for example `NOT_FOUND`.
    pub fn name(self) -> &'static str {
        match self {
            Code::Unknown => "UNKNOWN",
            Code::InvalidArgument => "INVALID_ARGUMENT",
            Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
            Code::NotFound => "NOT_FOUND",
            Code::AlreadyExists => "ALREADY_EXISTS",
            Code::PermissionDenied => "PERMISSION_DENIED",
            Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
            Code::FailedPrecondition => "FAILED_PRECONDITION",
            Code::Aborted => "ABORTED",
            Code::OutOfRange => "OUT_OF_RANGE",
            Code::Unimplemented => "UNIMPLEMENTED",
            Code::Internal => "INTERNAL",
            Code::Unavailable => "UNAVAILABLE",
            Code::DataLoss => "DATA_LOSS",
            Code::Unauthenticated => "UNAUTHENTICATED",
        }
    }
}

/// An encoded refusal. Convert a refusal message of the schema with `into()`, or use [`refuse`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The status code.
    pub code: Code,
    /// Full name of the refusal message in the schema, for example `inventory.v1.NotEnoughStock`.
    /// For a refusal by the platform, which is onebox itself: empty or [`WRONG_PARTITION`].
    pub kind: &'static str,
    /// The human-readable error text, with the values of fields inserted.
    pub message: String,
    /// The encoded refusal message. For a refusal by the platform: empty, the partition number
    /// in [`Refusal::wrong_partition`], or its [`Reason`].
    pub detail: Vec<u8>,
}

/// The `kind` of the refusal that [`Refusal::wrong_partition`] creates.
pub const WRONG_PARTITION: &str = "onebox.WrongPartition";

impl Refusal {
    /// Creates the refusal for a request to a partition that does not own the tenant. `detail`
    /// contains the number of the owning partition as 4 bytes, big endian.
    pub fn wrong_partition(tenant: &str, partition: u32) -> Refusal {
        let message = format!("tenant {tenant:?} belongs to partition {partition}");
        Refusal {
            code: Code::FailedPrecondition,
            kind: WRONG_PARTITION,
            message,
            detail: partition.to_be_bytes().to_vec(),
        }
    }

    /// Returns the partition that owns the tenant if this refusal is of kind [`WRONG_PARTITION`].
    pub fn tenant_partition(&self) -> Option<u32> {
        let detail = (self.kind == WRONG_PARTITION).then_some(&self.detail[..])?;
        detail.try_into().ok().map(u32::from_be_bytes)
    }

    /// Creates the refusal for a request that names an erased tenant.
    pub fn erased_tenant(tenant: &str) -> Refusal {
        let message = format!(
            "tenant {tenant:?} was erased, and its name cannot be used again; the outcomes of its \
             earlier requests are no longer stored"
        );
        Reason::TenantErased.refusal(message)
    }

    /// Returns true if [`Refusal::erased_tenant`] has created this refusal.
    pub fn is_tenant_erased(&self) -> bool {
        Reason::TenantErased.explains(self)
    }

    /// Creates a refusal by the platform, which is onebox itself. The schema does not declare such
    /// refusals.
    pub fn platform(code: Code, message: impl Into<String>) -> Refusal {
        Refusal { code, kind: "", message: message.into(), detail: Vec::new() }
    }

    /// Returns true if the same request should be sent again later, so that onebox must not store
    /// the refusal as its result. This includes UNIMPLEMENTED, because a push can end it.
    pub fn is_temporary(&self) -> bool {
        self.code == Code::Unavailable || (self.code == Code::Unimplemented && self.kind.is_empty())
    }

    /// Encodes a refusal message of the schema.
    pub fn of<M: RefusalMessage>(message: &M) -> Refusal {
        Refusal {
            code: M::CODE,
            kind: M::KIND,
            message: message.text(),
            detail: message.encode_to_vec(),
        }
    }
}

/// A refusal by the platform with this code, for example in a spec:
/// `.refused(Code::InvalidArgument)`. The text of the error is not compared.
impl From<Code> for Refusal {
    fn from(code: Code) -> Refusal {
        Refusal::platform(code, "")
    }
}

/// A message with the option `(onebox.refusal)`. Generated code implements this trait and
/// `From<Self> for Refusal`.
pub trait RefusalMessage: Message + Default {
    /// The status code from the schema.
    const CODE: Code;
    /// The full name of the message, for example `inventory.v1.NotEnoughStock`.
    const KIND: &'static str;
    /// Returns the error text with the values of fields inserted.
    fn text(&self) -> String;
}

/// The result of a feature or query: the response or a refusal.
pub type Outcome<T> = Result<T, Refusal>;

/// Converts a refusal message to an error result: `return refuse(NotEnoughStock { free });`
///
/// # Errors
/// Always returns `Err`.
pub fn refuse<T>(refusal: impl Into<Refusal>) -> Outcome<T> {
    Err(refusal.into())
}
