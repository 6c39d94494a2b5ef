//! The traits that the author of a service implements: a [`Feature`] or a [`Query`] for each
//! method, and an [`Apply`] for each event.
//!
//! Generated code implements [`Method`] and [`Event`]. It also calls every feature, query and
//! `apply` of the schema, so that a missing implementation is a compile error.

use prost::Message;

use crate::{EventId, MethodId, Outcome, Reader, Rows, Spec, Tx};

/// A function that gets the id of a table, and a function that appends the first field of a key.
pub type EachKey<'a> = dyn FnMut(u32, &dyn Fn(&mut Vec<u8>)) + 'a;

/// A method of the service. Generated code declares a marker type with the name of the method.
pub trait Method: 'static {
    /// The request message.
    type Request: Message + Default;
    /// The response message.
    type Response: Message + Default;
    /// The position of the method in the schema, starting at 0.
    const ID: MethodId;
    /// The name of the method in the schema, for example `UpdateStock`.
    const NAME: &'static str;
    /// Calls `each` with every value of the fields marked `key_of`.
    fn request_keys(_request: &Self::Request, _each: &mut EachKey<'_>) {}
    /// Returns `None` if prost must decode the request.
    #[doc(hidden)]
    fn read_request(_bytes: &[u8]) -> Option<Self::Request> {
        None
    }
    #[doc(hidden)]
    fn write_request(request: &Self::Request, out: &mut Vec<u8>) {
        request.encode_raw(out);
    }
}

/// The implementation of a method that changes data.
///
/// A feature reads tables and then either records events and returns a response, or refuses the
/// request. It cannot write rows directly; [`Apply`] writes the rows of each recorded event.
///
/// The result must depend only on the request and on `tx`. onebox can run a feature more than once
/// for the same request. For example, a first run can load the rows that the request needs into
/// memory, and discard the result.
///
/// ```text
/// impl Feature for UpdateStock {
///     fn run(tx: &mut Tx<'_>, request: UpdateStockRequest) -> Outcome<UpdateStockResponse> {
///         let UpdateStockRequest { location, product, change } = request;
///         let balance = tx.balances().get((location, product)).unwrap_or_default();
///         let on_hand = balance.on_hand + change;
///         if on_hand < 0 {
///             return refuse(NotEnoughOnHand { location, product });
///         }
///         tx.record(StockUpdated { location, product, change, on_hand });
///         Ok(UpdateStockResponse { on_hand })
///     }
///
///     fn specs() -> Vec<Spec> {
///         Vec::new()
///     }
/// }
/// ```
pub trait Feature: Method {
    /// Runs one request.
    ///
    /// If the feature panics, onebox undoes all events and rows of the request and returns INTERNAL
    /// to the client.
    ///
    /// # Errors
    /// The feature returns a refusal. onebox then undoes all events and rows of the request.
    fn run(tx: &mut Tx<'_>, request: Self::Request) -> Outcome<Self::Response>;

    /// Returns the specs of this method: examples that are also tests and documentation. Return
    /// `Vec::new()` if there are none yet.
    fn specs() -> Vec<Spec>;
}

/// The implementation of a read-only method.
///
/// A query runs on a consistent snapshot of the tables, in parallel to features and other queries.
/// It cannot record events.
///
/// ```text
/// impl Query for GetStock {
///     fn run(reader: &Reader<'_>, request: GetStockRequest) -> Outcome<GetStockResponse> {
///         let balance = reader.balances().get((request.location, request.product));
///         Ok(GetStockResponse { on_hand: balance.unwrap_or_default().on_hand })
///     }
///
///     fn specs() -> Vec<Spec> {
///         Vec::new()
///     }
/// }
/// ```
pub trait Query: Method {
    /// Runs one request. If the query panics, onebox returns INTERNAL to the client.
    ///
    /// # Errors
    /// The query returns a refusal.
    fn run(reader: &Reader<'_>, request: Self::Request) -> Outcome<Self::Response>;

    /// Returns the specs of this method. Return `Vec::new()` if there are none yet.
    fn specs() -> Vec<Spec>;
}

/// The part of a method with the option `sql` that its author writes. onebox implements the query.
pub trait SqlQuery: Method {
    /// Returns the specs of this method. Return `Vec::new()` if there are none yet.
    fn specs() -> Vec<Spec>;
}

/// A message with the option `(onebox.event)`, which the log stores. Generated code implements this
/// trait.
pub trait Event: Message + Default + 'static {
    /// The id of the event in the log.
    const ID: EventId;
    /// The name of the message in the schema.
    const NAME: &'static str;
    /// The first version of `apply` with which the event can be recorded.
    const SINCE_VERSION: u32 = 1;
    /// True if `apply` must not compare the personal values of two persons.
    #[doc(hidden)]
    const HAS_HANDLES: bool = false;
    /// Calls `each` with every value of the fields marked `new_id`.
    fn new_ids(&self, each: &mut dyn FnMut(u64));
    /// Calls `each` with every value of the fields marked `key_of`.
    fn event_keys(_event: &Self, _each: &mut EachKey<'_>) {}
    /// Returns `None` if prost must decode the event.
    #[doc(hidden)]
    fn read_event(_bytes: &[u8]) -> Option<Self> {
        None
    }
    #[doc(hidden)]
    fn write_event(&self, out: &mut Vec<u8>) {
        self.encode_raw(out);
    }
    /// Returns the first version of `apply` with which this event can be recorded. It depends on
    /// the fields that are set.
    fn needed_version(&self) -> u32 {
        Self::SINCE_VERSION
    }
}

/// Writes the rows of an event.
///
/// onebox calls `apply` when a feature records the event. Followers and restarted nodes call
/// `apply` again, when they replay the log. For the same event and the same rows, `apply` must
/// always write the same rows. `docs/build/changes.md` describes how to change an `apply` in a
/// running cluster.
///
/// ```text
/// impl Apply for StockUpdated {
///     fn apply(self, rows: &mut Rows<'_>) {
///         let StockUpdated { location, product, on_hand, .. } = self;
///         rows.put(&Balance { location, product, on_hand });
///     }
/// }
/// ```
pub trait Apply: Event {
    /// Writes and deletes rows.
    ///
    /// # Panics
    /// A panic while the event is recorded fails the request with INTERNAL. A panic on a committed
    /// event stops the replica, because its state would no longer match the log.
    fn apply(self, rows: &mut Rows<'_>);
}
