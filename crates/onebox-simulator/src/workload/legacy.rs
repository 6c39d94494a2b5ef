//! The workloads of the release 9932910: its types, and its names of methods and faults.
//!
//! [`Workload`](crate::Workload) includes the former methods with a macro. The default of each
//! present method calls the former one, so a workload can implement either.

#![allow(deprecated, reason = "this module defines the deprecated names")]

use onebox_replica::entry::{self, Private};
use onebox_service::{EventId, Method, MethodId, TenantId};

use crate::{Call, Random};

/// The former and the present name of each renamed fault.
pub const RENAMED_FAULTS: [(&str, &str); 5] = [
    ("doubled", "duplicated"),
    ("clogged", "congested"),
    ("rot-in-log", "corrupt-log"),
    ("rot-in-base", "corrupt-checkpoint"),
    ("unlucky-leaders", "failing-leaders"),
];

/// The former [`Call`].
#[deprecated(since = "0.2.0", note = "use `Call`")]
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ask {
    /// The method.
    pub method: MethodId,
    /// The encoded request.
    pub body: Vec<u8>,
    /// [`Call::read_only`].
    pub reads: bool,
    /// [`Call::always_writes`].
    pub records: bool,
}

impl Ask {
    /// [`Call::read`].
    pub fn reads<M: Method>(request: &M::Request) -> Ask {
        Call::read::<M>(request).into()
    }

    /// [`Call::write`].
    pub fn records<M: Method>(request: &M::Request) -> Ask {
        Call::write::<M>(request).into()
    }

    /// [`Call::maybe_write`].
    pub fn may_record<M: Method>(request: &M::Request) -> Ask {
        Call::maybe_write::<M>(request).into()
    }

    /// [`Call::request`].
    pub fn request<M: Method>(&self) -> Option<M::Request> {
        Call::from(self.clone()).request::<M>()
    }

    /// [`Call::response`].
    pub fn answer<M: Method>(&self, response: &[u8]) -> Option<M::Response> {
        Call::from(self.clone()).response::<M>(response)
    }
}

impl From<Call> for Ask {
    fn from(Call { method, body, read_only, always_writes }: Call) -> Ask {
        Ask { method, body, reads: read_only, records: always_writes }
    }
}

impl From<Ask> for Call {
    fn from(Ask { method, body, reads, records }: Ask) -> Call {
        Call { method, body, read_only: reads, always_writes: records }
    }
}

/// A committed call, for the former method `happened` of a workload.
#[deprecated(since = "0.2.0", note = "implement `Workload::committed`")]
#[derive(Debug, Clone, Copy)]
pub struct Record<'e> {
    /// The kind of the record.
    pub kind: entry::RecordKind,
    /// The tenant.
    pub tenant: TenantId,
    /// The session; 0 for none.
    pub session: u64,
    /// The number of the request in its session.
    pub sequence: u64,
    /// The client has the responses to all requests below this number.
    pub acknowledged_below: u64,
    /// The name of the method.
    pub method: &'e str,
    /// The encoded request.
    pub request: &'e [u8],
    /// The idempotency key; empty for none.
    pub key: &'e str,
    /// The hash of method and request, if there is a key.
    pub fingerprint: u128,
    /// The encoded response.
    pub answer: &'e [u8],
    private: Private<'e>,
}

impl<'e> Record<'e> {
    /// Returns the events, in order.
    pub fn events(&self) -> impl Iterator<Item = (EventId, &'e [u8])> + use<'e> {
        self.private.events().map(|event| (event.id, event.data.into_stored()))
    }
}

/// Passes a committed call to the former method of a workload.
pub(crate) fn report_committed(
    workload: &mut dyn crate::Workload,
    record: &entry::Record<'_>,
    private: &Private<'_>,
) -> Result<(), String> {
    let entry::Record { kind, tenant, session, sequence, acknowledged_below, method, .. } = *record;
    let Private { request, response: answer, idempotency_key: key, fingerprint, .. } = *private;
    let private = *private;
    workload.happened(&Record {
        kind,
        tenant,
        session,
        sequence,
        acknowledged_below,
        method,
        request: request.into_stored(),
        key,
        fingerprint,
        answer: answer.into_stored(),
        private,
    })
}

impl Random {
    /// The former name of [`Random::next_u64`].
    #[deprecated(since = "0.2.0", note = "use `next_u64`")]
    #[doc(hidden)]
    pub fn draw(&mut self) -> u64 {
        self.next_u64()
    }

    /// The former name of [`Random::one_in`].
    #[deprecated(since = "0.2.0", note = "use `one_in`")]
    #[doc(hidden)]
    pub fn once_in(&mut self, times: u64) -> bool {
        self.one_in(times)
    }

    /// The former name of [`Random::choose`].
    #[deprecated(since = "0.2.0", note = "use `choose`")]
    #[doc(hidden)]
    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        self.choose(items)
    }

    /// The former name of [`Random::index`].
    #[deprecated(since = "0.2.0", note = "use `index`")]
    #[doc(hidden)]
    pub fn place(&mut self, length: usize) -> usize {
        self.index(length)
    }
}

/// The former methods of [`Workload`](crate::Workload), with the defaults of the present ones.
macro_rules! workload_methods {
    () => {
        #[deprecated(since = "0.2.0", note = "implement `next_call`")]
        #[doc(hidden)]
        fn next(&mut self, _client: usize, _random: &mut Random) -> $crate::workload::legacy::Ask {
            panic!("the workload must implement `Workload::next_call`")
        }

        #[deprecated(since = "0.2.0", note = "implement `previous_build`")]
        #[doc(hidden)]
        fn before(&self) -> Option<Arc<dyn Service>> {
            None
        }

        #[deprecated(since = "0.2.0", note = "implement `may_refuse_everything`")]
        #[doc(hidden)]
        fn runs_out(&self) -> bool {
            false
        }

        #[deprecated(since = "0.2.0", note = "implement `completed`")]
        #[doc(hidden)]
        fn told(&mut self, _ask: &$crate::workload::legacy::Ask, _answer: Result<&[u8], &Refusal>) {
        }

        #[deprecated(since = "0.2.0", note = "implement `committed`")]
        #[doc(hidden)]
        fn happened(
            &mut self,
            _record: &$crate::workload::legacy::Record<'_>,
        ) -> Result<(), String> {
            Ok(())
        }

        #[deprecated(since = "0.2.0", note = "implement `check_state`")]
        #[doc(hidden)]
        fn holds(&self, _state: &Reader<'_>) -> Result<(), String> {
            Ok(())
        }

        #[deprecated(since = "0.2.0", note = "implement `check_history`")]
        #[doc(hidden)]
        fn explains(&self, _operations: &[Operation]) -> Result<u64, String> {
            Ok(0)
        }
    };
}
pub(crate) use workload_methods;
