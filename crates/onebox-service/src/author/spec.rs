//! Specs: examples of a method in the form given, when, then. Given these events, when this request
//! is sent, then this response is returned and these events are recorded.
//!
//! A spec is data, not a function. onebox runs it as a test and as a benchmark, prints it as
//! documentation, and can run it on other implementations of the service. Each spec starts with
//! empty tables.
//!
//! ```text
//! spec("new stock is added to the stock on hand")
//!     .given(events![
//!         LocationAdded { location: 2, name: "Shelf".into(), parent: 0 },
//!         ProductAdded { product: 4, sku: "GPU".into() },
//!         StockUpdated { location: 2, product: 4, change: 7, on_hand: 7 },
//!     ])
//!     .when(UpdateStockRequest { location: 2, product: 4, change: 5 })
//!     .returns(UpdateStockResponse { on_hand: 12 })
//!     .records([StockUpdated { location: 2, product: 4, change: 5, on_hand: 12 }])
//! ```

use std::marker::PhantomData;
use std::panic::Location;

use prost::Message;

use crate::values::caller::Address;
use crate::{
    ANONYMOUS, Caller, Duration, Event, EventId, Method, MethodId, Refusal, Time, Timestamp,
};

/// The default time of a spec: 2020-01-01T00:00:00Z.
pub const SPEC_TIME: Time = Time(1_577_836_800_000_000);

/// A message that is the request of a method. Generated code implements this trait.
pub trait Request: Message + Default {
    /// The method.
    type Method: Method<Request = Self>;
    /// The full name of the message, for example `inventory.v1.UpdateStockRequest`.
    const NAME: &'static str;
    /// The request has fields that are marked `secret`.
    const HAS_SECRETS: bool = false;
    /// The numbers of the fields that identify a timer, if the method has the option `timer`.
    const TIMER_KEY: Option<&'static [u32]> = None;
    /// The method lacks the option `timer`, which a timer needs.
    #[doc(hidden)]
    const FORBIDS_TIMERS: bool = false;
}

/// An encoded event. Create it from an event with `into()`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EncodedEvent {
    /// The id of the event.
    pub event: EventId,
    /// The encoded message.
    pub bytes: Vec<u8>,
}

impl<E: Event> From<E> for EncodedEvent {
    fn from(event: E) -> EncodedEvent {
        EncodedEvent { event: E::ID, bytes: event.encode_to_vec() }
    }
}

/// An event or a request that precedes the request under test.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Given {
    /// An event that was recorded.
    Event(EncodedEvent),
    /// A request that succeeded: its method and the encoded message.
    Request(MethodId, Vec<u8>),
    /// Time that passes. Timers that are due fire.
    Wait(Duration),
}

/// A row that exists before the request under test. Only the text format has rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GivenRow {
    /// The id of the table.
    pub table: u32,
    /// The full name of the row's message.
    pub message: &'static str,
    /// The encoded row.
    pub bytes: Vec<u8>,
    /// The encoded primary key.
    pub key: Vec<u8>,
    /// The number of the index and the encoded key of each of the row's entries.
    pub index_keys: Vec<(u32, Vec<u8>)>,
}

/// The expected result of a spec.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Then {
    /// The request succeeds.
    Returns {
        /// The encoded response.
        response: Vec<u8>,
        /// The recorded events, in order.
        events: Vec<EncodedEvent>,
    },
    /// The request is refused with this code, kind and detail. The message is compared only if
    /// `kind` is empty and `message` is not.
    Refused(Refusal),
}

/// An example of a method: preconditions, request and expected result. Create it with
/// [`spec`](fn@spec).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Spec {
    /// A sentence that describes the behavior. Unique among the specs of a service.
    pub name: String,
    /// An explanation in Markdown for the documentation page. Can be empty.
    pub about: String,
    /// The source file and line of the spec. Empty and 0 if the spec was parsed from text.
    pub defined_at: (&'static str, u32),
    /// The tenant of all events and requests.
    pub tenant: String,
    /// The role of the caller, or its name and roles: `ann [clerk,admin]`. Empty for all roles.
    /// Each further line is the caller of the next element of `given`.
    pub caller: String,
    /// The time of the first event or request, as returned by `now()`. Only [`SpecGiven::after`]
    /// lets time pass.
    pub at: Time,
    /// The first new id of the request. If `None`, ids continue after those in the given events.
    pub next_id: Option<u64>,
    /// The preceding events and requests, in order.
    pub given: Vec<Given>,
    /// The rows that are written after the given events and requests.
    pub rows: Vec<GivenRow>,
    /// The seed of `random()` in the request, if it is not the default.
    pub seed: Option<u64>,
    /// The method under test.
    pub method: MethodId,
    /// The encoded request.
    pub request: Vec<u8>,
    /// The expected result.
    pub then: Then,
}

impl Spec {
    /// Returns the time of the given event or request at this position. The position after the last
    /// one is that of the request under test.
    #[must_use]
    pub fn time_at(&self, position: usize) -> Time {
        let waits = self.given[..position].iter().filter_map(|given| match given {
            Given::Wait(duration) => Some(*duration),
            Given::Event(_) | Given::Request(..) => None,
        });
        let time = waits.fold(Timestamp::from(self.at), |time, duration| time + duration);
        time.to_log_time().unwrap_or(self.at).max(self.at)
    }

    /// Returns the time of the request under test.
    #[must_use]
    pub fn request_time(&self) -> Time {
        self.time_at(self.given.len())
    }

    /// The line of [`Spec::caller`] for a request without a token. `[]` is a token without a name.
    #[doc(hidden)]
    pub const NO_TOKEN: &'static str = "(no token)";

    /// Formats a caller for [`Spec::caller`]. The role `*` stands for all roles.
    #[must_use]
    pub fn caller_text(caller: &Caller) -> String {
        if *caller == ANONYMOUS {
            return String::new();
        }
        let roles = caller.roles.iter().map(String::as_str);
        let roles: Vec<_> = roles.chain(caller.has_all_roles.then_some("*")).collect();
        format!("{} [{}]", caller.name, roles.join(",")).replace('\n', " ")
    }

    /// Returns the caller of the request.
    #[must_use]
    pub fn sender(&self) -> Caller {
        Spec::parse_caller(self.request_caller())
    }

    /// Returns the caller of the given request at a position.
    #[must_use]
    pub fn sender_at(&self, position: usize) -> Caller {
        Spec::parse_caller(self.given_caller(position))
    }

    /// Returns the line of [`Spec::caller`] for the request.
    #[doc(hidden)]
    #[must_use]
    pub fn request_caller(&self) -> &str {
        self.caller.lines().next().unwrap_or_default()
    }

    /// Returns the line of [`Spec::caller`] for a given request.
    #[doc(hidden)]
    #[must_use]
    pub fn given_caller(&self, position: usize) -> &str {
        self.caller.lines().nth(position + 1).unwrap_or_default()
    }

    /// Replaces the result of [`Spec::request_caller`].
    #[doc(hidden)]
    pub fn set_request_caller(&mut self, caller: &str) {
        self.caller.replace_range(..self.request_caller().len(), caller);
    }

    /// Appends a given request with its caller.
    #[doc(hidden)]
    pub fn push_given_by(&mut self, caller: &str, request: Given) {
        self.given.push(request);
        let missing_lines = self.given.len().saturating_sub(self.caller.matches('\n').count());
        self.caller += &("\n".repeat(missing_lines) + caller);
    }

    /// Parses a line of [`Spec::caller`].
    #[doc(hidden)]
    #[must_use]
    pub fn parse_caller(text: &str) -> Caller {
        if let Some((name, roles)) = text.strip_suffix(']').and_then(|t| t.rsplit_once('[')) {
            let mut roles: Vec<_> =
                roles.split_terminator(',').map(|role| role.trim().to_owned()).collect();
            let has_all_roles = roles.pop_if(|role| role == "*").is_some();
            return Caller { name: name.trim_end().to_owned(), roles, has_all_roles };
        }
        match text {
            "" => ANONYMOUS.clone(),
            Spec::NO_TOKEN => Caller::default(),
            name if let Some(address) = Address::of_caller(name) => address.caller(),
            role => {
                Caller { name: role.to_owned(), roles: vec![role.to_owned()], has_all_roles: false }
            }
        }
    }
}

/// Starts a spec. `name` is a sentence that describes the behavior. See the example in the
/// [module documentation](self).
#[track_caller]
pub fn spec(name: &str) -> SpecGiven {
    let location = Location::caller();
    SpecGiven(empty_spec(name, (location.file(), location.line())))
}

/// Returns a spec with the defaults that Rust, TypeScript and the text format share.
#[doc(hidden)]
pub fn empty_spec(name: &str, defined_at: (&'static str, u32)) -> Spec {
    Spec {
        name: name.to_owned(),
        about: String::new(),
        defined_at,
        tenant: "default".to_owned(),
        caller: String::new(),
        at: SPEC_TIME,
        next_id: None,
        given: Vec::new(),
        rows: Vec::new(),
        seed: None,
        method: MethodId(0),
        request: Vec::new(),
        then: Then::Returns { response: Vec::new(), events: Vec::new() },
    }
}

/// An unfinished spec without a request. Continue with [`SpecGiven::when`].
#[derive(Debug)]
#[must_use = "call when() to add the request"]
pub struct SpecGiven(Spec);

impl SpecGiven {
    /// Adds an explanation in Markdown, which appears on the documentation page.
    pub fn about(mut self, about: &str) -> SpecGiven {
        about.clone_into(&mut self.0.about);
        self
    }

    /// Adds events that were recorded before the request. For events of different types use the
    /// macro `onebox::events!`.
    pub fn given<F: Into<EncodedEvent>>(
        mut self,
        events: impl IntoIterator<Item = F>,
    ) -> SpecGiven {
        self.0.given.extend(events.into_iter().map(|event| Given::Event(event.into())));
        self
    }

    /// Adds requests that succeeded before. The spec fails if one of them is refused. Prefer
    /// [`SpecGiven::given`]: events do not depend on the behavior of other methods.
    pub fn given_requests<R: Request>(
        mut self,
        requests: impl IntoIterator<Item = R>,
    ) -> SpecGiven {
        self.0.given.extend(
            requests
                .into_iter()
                .map(|request| Given::Request(R::Method::ID, request.encode_to_vec())),
        );
        self
    }

    /// Like [`SpecGiven::given_requests`], sent by a user as in [`SpecGiven::as_user`].
    pub fn given_requests_by<R: Request>(
        mut self,
        user: &str,
        requests: impl IntoIterator<Item = R>,
    ) -> SpecGiven {
        for request in requests {
            let request = Given::Request(R::Method::ID, request.encode_to_vec());
            self.0.push_given_by(&with_roles(user), request);
        }
        self
    }

    /// Sets the time of all events and requests. Default: [`SPEC_TIME`].
    ///
    /// # Panics
    /// If the time is before 1970.
    pub fn at(mut self, time: impl Into<Timestamp>) -> SpecGiven {
        self.0.at = time.into().to_log_time().expect("log times begin in 1970");
        self
    }

    /// Lets time pass after the given events and requests. Timers that are due fire, in the order
    /// of their time. The spec fails if the request of one of them is refused.
    pub fn after(mut self, duration: Duration) -> SpecGiven {
        self.0.given.push(Given::Wait(duration));
        self
    }

    /// Sets the tenant. Default: `default`.
    pub fn tenant(mut self, name: &str) -> SpecGiven {
        name.clone_into(&mut self.0.tenant);
        self
    }

    /// Sends the request as a caller with only this role, whose name is also the role. By default
    /// the caller has no name and all roles.
    pub fn as_caller(mut self, role: &str) -> SpecGiven {
        self.0.set_request_caller(role);
        self
    }

    /// Sends the request as a user: `"ann"` has no roles, and `"ann [clerk]"` has one. `""` has no
    /// token, and gets UNAUTHENTICATED unless the method is public.
    pub fn as_user(mut self, user: &str) -> SpecGiven {
        self.0.set_request_caller(&with_roles(user));
        self
    }

    /// Sends the request as a message from a tenant of a service.
    pub fn sent_by(mut self, service: &str, tenant: &str) -> SpecGiven {
        self.0.set_request_caller(&Address::new(service, tenant).caller().name);
        self
    }

    /// Sets the first new id of the request. By default ids continue after those in the given
    /// events.
    pub fn next_id(mut self, id: u64) -> SpecGiven {
        self.0.next_id = Some(id);
        self
    }

    /// Sets the request. Its type determines the method.
    pub fn when<R: Request>(mut self, request: R) -> SpecWhen<R::Method> {
        self.0.method = R::Method::ID;
        self.0.request = request.encode_to_vec();
        SpecWhen(self.0, PhantomData)
    }
}

/// Without a list of roles, [`Spec::caller`] would take the name for a role.
#[doc(hidden)]
pub fn with_roles(user: &str) -> String {
    if user.is_empty() {
        return Spec::NO_TOKEN.to_owned();
    }
    if user.ends_with(']') { user.to_owned() } else { format!("{user} []").trim_start().to_owned() }
}

/// An unfinished spec without an expected result. Continue with [`SpecWhen::returns`] or
/// [`SpecWhen::refused`].
#[derive(Debug)]
#[must_use = "call returns() or refused() to add the expected result"]
pub struct SpecWhen<M: Method>(Spec, PhantomData<M>);

impl<M: Method> SpecWhen<M> {
    /// Expects this response. Also expects that no events are recorded, unless [`Spec::records`]
    /// follows.
    pub fn returns(mut self, response: M::Response) -> Spec {
        self.0.then = Then::Returns { response: response.encode_to_vec(), events: Vec::new() };
        self.0
    }

    /// Expects this refusal.
    pub fn refused(mut self, refusal: impl Into<Refusal>) -> Spec {
        self.0.then = Then::Refused(refusal.into());
        self.0
    }
}

impl Spec {
    /// Expects exactly these recorded events, in this order. For events of different types use the
    /// macro `onebox::events!`.
    ///
    /// # Panics
    /// Panics if the spec expects a refusal, since a refused request records no events.
    #[must_use]
    pub fn records<F: Into<EncodedEvent>>(mut self, recorded: impl IntoIterator<Item = F>) -> Spec {
        match &mut self.then {
            Then::Returns { events, .. } => events.extend(recorded.into_iter().map(Into::into)),
            Then::Refused(_) => panic!(
                "the spec \"{}\" expects events, but a refused request records none",
                self.name
            ),
        }
        self
    }
}
