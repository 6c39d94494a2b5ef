//! The names of methods in the release 9932910. A trait includes its former methods with a
//! macro, because Rust has no other way to add them. [`released_texts`] has the words of old errors.

pub mod released_texts;

use crate::Refusal;

impl Refusal {
    /// The former name of [`Refusal::wrong_partition`].
    #[deprecated(since = "0.2.0", note = "use `wrong_partition`")]
    #[doc(hidden)]
    pub fn placed(tenant: &str, partition: u32) -> Refusal {
        Refusal::wrong_partition(tenant, partition)
    }

    /// The former name of [`Refusal::tenant_partition`].
    #[deprecated(since = "0.2.0", note = "use `tenant_partition`")]
    #[doc(hidden)]
    pub fn placed_in(&self) -> Option<u32> {
        self.tenant_partition()
    }
}

/// The former names of the methods of [`Service`](crate::Service).
#[doc(hidden)]
#[macro_export]
macro_rules! legacy_service_methods {
    () => {
        #[deprecated(since = "0.2.0", note = "use `redact_request`")]
        #[doc(hidden)]
        fn loggable_request<'r>(&self, method: MethodId, request: &'r [u8]) -> Cow<'r, [u8]> {
            self.redact_request(method, request)
        }

        #[deprecated(since = "0.2.0", note = "use `redact_response`")]
        #[doc(hidden)]
        fn loggable_response<'r>(&self, method: MethodId, response: &'r [u8]) -> Cow<'r, [u8]> {
            self.redact_response(method, response)
        }
    };
}

/// The former name of the method of [`RefusalMessage`](crate::RefusalMessage).
#[doc(hidden)]
#[macro_export]
macro_rules! legacy_refusal_methods {
    () => {
        #[deprecated(since = "0.2.0", note = "use `text`")]
        #[doc(hidden)]
        fn sentence(&self) -> String {
            self.text()
        }
    };
}
