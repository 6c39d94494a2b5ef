//! Access to the rows of one tenant: [`Tx`] for features, [`Reader`] for queries and [`Rows`] for
//! `apply`.
//!
//! Read methods return plain values, not results. If a row cannot be read, or if the request
//! exceeds its budget, the method unwinds to [`execute`](crate::execute), which ends the
//! request. The code of a service therefore never continues with missing data.
//!
//! The methods of [`Tx`] for [timers](crate::timer), [messages](crate::delivery::message)
//! and [canvases](crate::canvas) are in the files of these capabilities.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeSet;
use std::panic::resume_unwind;
use std::sync::Arc;

use crate::author::added_index::AddedIndex;
use crate::author::causes::{Causes, Places};
use crate::author::context::{Context, RecordedEvents};
use crate::author::personal_access::{PersonalAccess, RowUser};
use crate::author::table::{self, Key, OlderEntries, Row};
use crate::storage::keyspace::{self, Bytes, Direction, EachRow, PLATFORM_TABLE};
use crate::storage::person::comparisons::Replayed;
use crate::storage::restore_time::last_lost_id;
use crate::storage::row_numbers::ID_COUNTER;
use crate::storage::version::{self, FIRST_VERSION};
use crate::values::budget::{Meter, MethodLimits, Resource};
use crate::values::failure::{Abort, Failure, or_abort};
use crate::values::interrupt::Interrupt;
use crate::{
    Apply, Caller, EventId, Fault, Keyspace, KeyspaceMut, Outcome, Refusal, TenantId, Time,
};

/// The initial size of the buffer for rows.
const ROW_BYTES_TYPICAL: usize = 256;
/// Rows that are only counted, summed or passed to SQL, and cost as much as one scanned row.
pub const SKIMMED_ROWS_PER_STEP: usize = 8;
/// Bytes of such rows that cost as much as one byte of a decoded row.
pub const SKIMMED_BYTES_PER_BYTE: usize = 16;

/// Read access to the rows of one tenant. The generated table accessors, for example
/// `tx.locations()`, use this trait.
pub trait Read {
    /// Returns the tenant that owns the rows.
    fn tenant(&self) -> TenantId;
    /// Returns the log time. For features and `apply`, this is the time of the log entry that
    /// contains the request. For queries, it is the time of the last entry that the query can see.
    /// Only `cluster reset-time` sets log time back. Use log time instead of the system clock.
    fn now(&self) -> Time;
    /// Returns the active version of `apply`. All replicas switch to a new version at the same log
    /// entry. During a migration, each tenant switches by itself.
    fn version(&self) -> u32;
    /// Returns true while the older rows of this tenant are being added to an index.
    fn is_filling(&self, index: &AddedIndex) -> bool;
    /// Returns the value of one key, or `None`. `fields` must append the encoded key fields to its
    /// argument.
    fn get(&self, table: u32, index: u32, fields: &dyn Fn(&mut Vec<u8>)) -> Option<Bytes>;
    /// Like [`Read::get`], but passes the value to `found`. This needs no allocation.
    fn with_value(
        &self,
        (table, index): (u32, u32),
        fields: &dyn Fn(&mut Vec<u8>),
        found: &mut dyn FnMut(&[u8]),
    ) {
        if let Some(value) = self.get(table, index, fields) {
            found(&value);
        }
    }
    /// Calls `each` with all rows whose key is in `from..to`, in ascending order.
    fn scan(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>);
    /// Like [`Read::scan`], in descending order.
    fn scan_backward(&self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) {
        keyspace::reversed(|each| self.scan(from, to, each), each);
    }
    /// Calls `scan`, whose rows count against the budget only with [`Read::charge_scanned`]. Only the
    /// first page counts as a read.
    #[doc(hidden)]
    fn read_ahead(&self, _page: ScanPage, scan: &mut dyn FnMut()) {
        scan();
    }
    /// Counts a row that was read ahead.
    #[doc(hidden)]
    fn charge_scanned(&self, _bytes: usize) {}
    /// Returns the stored rows if this reader looks up personal fields by their clear values.
    #[doc(hidden)]
    fn lend_keyspace(&self) -> Option<&dyn Keyspace> {
        None
    }
    /// Returns `None` without personal fields.
    #[doc(hidden)]
    fn lend_older_entries(&self) -> Option<OlderEntries<'_>> {
        None
    }
    /// Tells a replay that the code of a script sees rows of a table.
    #[doc(hidden)]
    fn note_table(&self, _table: u32) {}
    /// Returns the rules for page tokens.
    #[doc(hidden)]
    fn lend_page_rules(&self) -> table::PageRules {
        table::PageRules::default()
    }
}

/// A page of rows that a scan reads ahead.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ScanPage {
    First,
    Further,
    /// The rows are counted or summed. They cost little, and their personal values stay sealed.
    Counted,
    /// The rows cost as little as counted ones, and have their personal values.
    Selected,
}

/// The state that [`Tx`], [`Reader`] and [`Rows`] share.
pub(crate) struct Access {
    tenant: TenantId,
    now: Time,
    has_read_time: Cell<bool>,
    /// The page that a scan reads ahead.
    page_ahead: Cell<Option<ScanPage>>,
    /// The counted and selected rows of all scans.
    skimmed_rows: Cell<usize>,
    meter: Meter,
    /// Only a query has one.
    interrupt: OnceCell<Arc<Interrupt>>,
    /// The active version of `apply`. `None` until the request reads it. The version cannot change
    /// during a request.
    version: Cell<Option<u32>>,
    /// The newest version that an applied event needs, and that event.
    newest_event: Cell<(u32, EventId)>,
    buffers: RefCell<Buffers>,
    /// `None` without personal fields, and for committed events.
    pub(crate) personal: Option<PersonalAccess>,
    /// Unique indexes accept duplicates: see `table/duplicates.rs`.
    pub(crate) keeps_duplicates: bool,
    /// The arguments of [`Read::note_table`], if a replay needs them.
    pub(crate) noted_tables: Option<RefCell<Vec<u32>>>,

    /// The number of further keys that `noted_keys` accepts.
    notes_left: Cell<usize>,
    /// The actions and keys for the trace of a function.
    noted_keys: RefCell<Vec<(&'static str, Vec<u8>)>>,
}

/// The key and the value of the row that is being read or written.
#[derive(Default)]
struct Buffers {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Access {
    /// `version` replaces the active version.
    pub(crate) fn new(context: &Context<'_>, version: Option<u32>) -> Access {
        let meter = Meter::new(context.budget);
        Access {
            tenant: context.tenant,
            now: context.now,
            has_read_time: Cell::new(false),
            page_ahead: Cell::new(None),
            skimmed_rows: Cell::new(0),
            meter,
            interrupt: OnceCell::new(),
            version: Cell::new(version),
            newest_event: Cell::new((FIRST_VERSION, EventId(0))),
            buffers: RefCell::new(Buffers {
                key: Vec::with_capacity(64),
                value: Vec::with_capacity(ROW_BYTES_TYPICAL),
            }),
            personal: None,
            keeps_duplicates: false,
            noted_tables: None,
            notes_left: Cell::new(0),
            noted_keys: RefCell::default(),
        }
    }

    /// See [`Meter::restrict`].
    pub(crate) fn restrict(&self, limits: &'static MethodLimits) {
        self.meter.restrict(limits);
    }

    /// Ends the request at its first charge after the interrupt is raised.
    pub(crate) fn obey(&self, interrupt: &Arc<Interrupt>) {
        self.interrupt.get_or_init(|| Arc::clone(interrupt));
    }

    /// Notes the next keys that the request reads or writes, up to this number.
    pub(crate) fn note_keys(&self, count: usize) {
        self.notes_left.set(count);
    }

    pub(crate) fn take_noted_keys(&self) -> Vec<(&'static str, Vec<u8>)> {
        self.noted_keys.take()
    }

    #[inline]
    fn note(&self, action: &'static str, key: &[u8]) {
        if self.notes_left.get() > 0 {
            self.add_note(action, key);
        }
    }

    #[cold]
    fn add_note(&self, action: &'static str, key: &[u8]) {
        self.notes_left.update(|left| left - 1);
        self.noted_keys.borrow_mut().push((action, key.to_vec()));
    }

    #[inline]
    pub(crate) fn charge(&self, resource: Resource, amount: usize) {
        if let Err(refusal) = self.meter.charge(resource, amount) {
            abort_with(refusal);
        }
        if let Some(refusal) = self.interrupt.get().and_then(|it| it.refusal()) {
            abort_with(refusal.clone());
        }
    }

    /// Returns the number of rows that were read, scanned and written.
    pub(crate) fn rows_used(&self) -> crate::RowCounts {
        self.meter.rows()
    }

    pub(crate) fn has_scanned(&self) -> bool {
        self.meter.has_scanned()
    }

    pub(crate) fn has_read_time(&self) -> bool {
        self.has_read_time.get()
    }

    pub(crate) fn newest_event(&self) -> (u32, EventId) {
        self.newest_event.get()
    }

    pub(crate) fn is_exceeded(&self) -> bool {
        self.meter.is_exceeded()
    }

    pub(crate) fn bytes_used(&self) -> u64 {
        self.meter.bytes()
    }

    /// Charges the size of a response or a refusal.
    pub(crate) fn charge_outcome(&self, outcome: Outcome<Vec<u8>>) -> Result<Vec<u8>, Failure> {
        let bytes = match &outcome {
            Ok(response) => response.len(),
            Err(refusal) => refusal.message.len() + refusal.detail.len(),
        };
        self.charge(Resource::Bytes, bytes);
        outcome.map_err(Failure::Refused)
    }

    /// Ends the request if a key has too many bytes. No row has such a key. Without the check, a
    /// request could copy a huge string into a key for each read that its budget allows.
    #[inline]
    fn check_key(&self, bytes: usize) {
        if let Err(refusal) = self.meter.check_key(bytes) {
            abort_with(refusal);
        }
    }

    fn version(&self, keyspace: &dyn Keyspace) -> u32 {
        let version = self.version.get().unwrap_or_else(|| or_abort(version::active(keyspace)));
        self.version.set(Some(version));
        version
    }

    /// Passes an encoded key and a buffer for its value to `then`.
    #[inline(always)]
    fn with_key(
        &self,
        (table, index): (u32, u32),
        fields: impl FnOnce(&mut Vec<u8>),
        then: impl FnOnce(&[u8], &mut Vec<u8>),
    ) {
        // The function that receives a row may read another one.
        let (mut shared, mut own);
        let Buffers { key, value } = match self.buffers.try_borrow_mut() {
            Ok(buffers) => {
                shared = buffers;
                &mut *shared
            }
            Err(_) => {
                own = Buffers::default();
                &mut own
            }
        };
        key.clear();
        keyspace::pack_head(self.tenant, table, index, key);
        fields(key);
        then(key, value);
    }

    fn get(
        &self,
        source: (&dyn Keyspace, RowUser),
        table: u32,
        index: u32,
        fields: &dyn Fn(&mut Vec<u8>),
    ) -> Option<Bytes> {
        let mut value = None;
        self.with_value(source, (table, index), fields, &mut |found| value = Some(found.into()));
        value
    }

    fn with_value(
        &self,
        (keyspace, user): (&dyn Keyspace, RowUser),
        (table, index): (u32, u32),
        fields: &dyn Fn(&mut Vec<u8>),
        found: &mut dyn FnMut(&[u8]),
    ) {
        self.charge(Resource::RowsRead, 1);
        self.with_key((table, index), fields, |key, value| {
            self.check_key(key.len());
            if !or_abort(keyspace.copy_value(key, value)) {
                return self.note("miss", key);
            }
            self.note("read", key);
            let page = self.page_ahead.get();
            let is_skimmed = matches!(page, Some(ScanPage::Counted | ScanPage::Selected));
            let bytes = if is_skimmed { value.len() / SKIMMED_BYTES_PER_BYTE } else { value.len() };
            self.charge(Resource::Bytes, bytes);
            match self.personal.as_ref().filter(|_| page != Some(ScanPage::Counted)) {
                None => found(value),
                Some(personal) => found(&personal.read(user, keyspace, key, value)),
            }
        });
    }

    #[inline(always)]
    fn put(&self, keyspace: &mut dyn KeyspaceMut, key: &[u8], value: &[u8]) {
        self.charge(Resource::RowsWritten, 1);
        self.charge(Resource::Bytes, value.len());
        self.check_key(key.len());
        self.note("write", key);
        if let Some(personal) = &self.personal {
            personal.check_write(key, value);
        }
        or_abort(keyspace.put(key, value));
    }

    fn charge_scanned(&self, bytes: usize) {
        self.charge(Resource::ScanSteps, 1);
        self.charge(Resource::Bytes, bytes);
    }

    #[inline]
    fn charge_skimmed(&self, bytes: usize) {
        let before = self.skimmed_rows.replace(self.skimmed_rows.get() + 1);
        self.charge(Resource::ScanSteps, before.is_multiple_of(SKIMMED_ROWS_PER_STEP).into());
        self.charge(Resource::Bytes, bytes / SKIMMED_BYTES_PER_BYTE);
    }

    fn read_ahead(&self, page: ScanPage, scan: &mut dyn FnMut()) {
        /// A feature may catch the refusal of a scan.
        struct Reset<'a>(&'a Cell<Option<ScanPage>>);
        impl Drop for Reset<'_> {
            fn drop(&mut self) {
                self.0.set(None);
            }
        }
        self.page_ahead.set(Some(page));
        let _reset = Reset(&self.page_ahead);
        scan();
    }

    fn scan(
        &self,
        (keyspace, user): (&dyn Keyspace, RowUser),
        direction: Direction,
        (from, to): (&[u8], &[u8]),
        each: &mut EachRow<'_>,
    ) {
        let page_ahead = self.page_ahead.get();
        self.charge(Resource::RowsRead, usize::from(page_ahead != Some(ScanPage::Further)));
        // The second and later pages of a scan begin at the last key plus one byte.
        self.check_key(from.len().saturating_sub(1));
        or_abort(direction.scan(keyspace, (from, to), &mut |key, value| {
            self.note("scan", key);
            match page_ahead {
                None => self.charge_scanned(value.len()),
                Some(ScanPage::Counted | ScanPage::Selected) => self.charge_skimmed(value.len()),
                Some(ScanPage::First | ScanPage::Further) => {}
            }
            match self.personal.as_ref().filter(|_| page_ahead != Some(ScanPage::Counted)) {
                None => each(key, value),
                Some(personal) => each(key, &personal.read(user, keyspace, key, value)),
            }
        }));
    }
}

/// Read access to a consistent snapshot of all tables, for queries: `reader.locations().get(7)`.
pub struct Reader<'a> {
    keyspace: &'a dyn Keyspace,
    caller: &'a Caller,
    access: Access,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(
        keyspace: &'a dyn Keyspace,
        caller: &'a Caller,
        access: Access,
    ) -> Reader<'a> {
        Reader { keyspace, caller, access }
    }

    /// Returns the sender of the request: its name and its roles. A live query that calls this
    /// method runs separately for each caller.
    pub fn caller(&self) -> &'a Caller {
        if self.caller.is_withheld() {
            resume_unwind(Box::new(Abort::Refused(crate::caller::needs_caller())));
        }
        self.caller
    }

    pub(crate) fn keyspace(&self) -> &dyn Keyspace {
        self.keyspace
    }

    pub(crate) fn access(&self) -> &Access {
        &self.access
    }
}

/// The transaction of one request, for features.
///
/// The transaction gives read access to tables (`tx.locations().get(7)`), records events, and
/// provides ids, random numbers and the time. If the feature refuses the request or panics, onebox
/// undoes all changes.
pub struct Tx<'a> {
    /// The short name of the service.
    service: &'static str,
    caller: &'a Caller,
    keyspace: &'a mut dyn KeyspaceMut,
    access: Access,
    ids: Ids,
    seed: u64,
    random_calls: u64,
    pub(crate) causes: Causes<'a>,
    /// The planned time of the timer that has sent the request.
    pub(crate) planned: Option<Time>,
    pub(crate) recorded: &'a mut RecordedEvents,
}

/// The budget, ids and random numbers that a [fork](Tx::fork) has used.
pub(crate) struct ForkProgress {
    access: Access,
    ids: Ids,
    random_calls: u64,
    places: Places,
}

impl<'a> Tx<'a> {
    pub(crate) fn new(
        service: &'static str,
        keyspace: &'a mut dyn KeyspaceMut,
        context: &Context<'a>,
        version: Option<u32>,
        recorded: &'a mut RecordedEvents,
    ) -> Tx<'a> {
        Tx {
            service,
            caller: context.caller,
            keyspace,
            access: Access::new(context, version),
            ids: Ids::default(),
            seed: context.seed,
            random_calls: 0,
            causes: Causes { trigger: context.trigger, places: Places::default() },
            planned: None,
            recorded,
        }
    }

    /// Returns the sender of the request: its name and its roles.
    pub fn caller(&self) -> &'a Caller {
        self.caller
    }

    /// Returns a transaction that continues this one with other rows and events.
    pub(crate) fn fork<'f>(
        &'f self,
        keyspace: &'f mut dyn KeyspaceMut,
        recorded: &'f mut RecordedEvents,
    ) -> Tx<'f> {
        let context = super::context::unlimited(self.access.tenant, self.access.now);
        let meter = self.access.meter.clone();
        let personal = self.access.personal.clone();
        let access = Access { meter, personal, ..Access::new(&context, self.access.version.get()) };
        let Tx { service, caller, seed, random_calls, planned, .. } = *self;
        let ids = self.ids.clone();
        let causes = self.causes.clone();
        Tx { service, caller, keyspace, access, ids, seed, random_calls, causes, planned, recorded }
    }

    #[inline]
    pub(crate) fn set_personal(&mut self, personal: Option<PersonalAccess>) {
        self.access.personal = personal;
    }

    pub(crate) fn with_caller(self, caller: &'a Caller) -> Tx<'a> {
        Tx { caller, ..self }
    }

    pub(crate) fn into_progress(self) -> ForkProgress {
        let Tx { access, ids, random_calls, causes, .. } = self;
        ForkProgress { access, ids, random_calls, places: causes.places }
    }

    /// Continues where a fork has ended. The caller copies its rows and events.
    pub(crate) fn adopt(
        &mut self,
        ForkProgress { access, ids, random_calls, places }: ForkProgress,
    ) {
        self.causes.places = places;
        if access.newest_event().0 > self.access.newest_event().0 {
            self.access.newest_event = access.newest_event;
        }
        (self.access.meter, self.ids, self.random_calls) = (access.meter, ids, random_calls);
    }

    /// Counts the budget and the random numbers of a fork whose rows and events are undone.
    pub(crate) fn pay_for(&mut self, undone: ForkProgress) {
        self.access.meter = undone.access.meter;
        self.random_calls = undone.random_calls;
    }

    /// Records an event and applies it immediately. Later reads of this request see the new rows.
    ///
    /// # Panics
    /// If the event, or a field that is set, has a `since_version` that is not active yet: nodes
    /// with an older build could not apply the event. Check `tx.version()` first.
    pub fn record<E: Apply>(&mut self, event: E) {
        self.require_version(E::NAME, event.needed_version());
        let event = if self.access.personal.is_some() { self.sealed(event) } else { event };
        self.access.charge(Resource::Events, 1);
        let bytes = self.recorded.push(E::ID, |out| event.write_event(out));
        self.access.charge(Resource::Bytes, bytes);
        self.rows().apply(event);
    }

    #[cold]
    fn sealed<E: Apply>(&mut self, event: E) -> E {
        let sealed = self.seal_event(E::ID, &event.encode_to_vec());
        sealed.map_or(event, |bytes| E::decode(&bytes[..]).expect("a token is valid text"))
    }

    #[inline]
    pub(crate) fn require_version(&self, event: &str, needed: u32) {
        if needed > FIRST_VERSION {
            let active = self.version();
            assert!(
                active >= needed,
                "the event {} has this content from version {needed} on, and version {active} is \
                 active; check tx.version() first, or run `cluster activate` once all nodes have the \
                 new build",
                event,
            );
        }
    }

    /// Returns a new id, starting at 1 and unique within the tenant. A restore skips ids.
    ///
    /// The request must record the id in an event, in a field marked `new_id`. Otherwise the
    /// request fails with INTERNAL, because the id could be assigned again.
    pub fn new_id(&mut self) -> u64 {
        self.access.charge(Resource::NewIds, 1);
        let keyspace: &dyn Keyspace = &*self.keyspace;
        let stored = *self.ids.stored.get_or_insert_with(|| stored_counter(&self.access, keyspace));
        let last = self.ids.unrecorded.last().copied().unwrap_or(0);
        let lost = *self.ids.lost.get_or_insert_with(|| or_abort(last_lost_id(keyspace)));
        let mut id = stored
            .max(lost)
            .max(self.ids.created_max)
            .max(last)
            .checked_add(1)
            .expect("the id counter of the tenant has reached its maximum");
        while self.is_id_erased(id) {
            id += 1;
        }
        self.ids.unrecorded.insert(id);
        id
    }

    /// Returns true if `new_id()` has returned this id, and no event contains it yet.
    pub(crate) fn is_unrecorded_id(&self, id: u64) -> bool {
        self.ids.unrecorded.contains(&id)
    }

    pub(crate) fn unrecorded_ids(&self) -> Vec<u64> {
        self.ids.unrecorded.iter().copied().collect()
    }

    /// Returns a random number, derived from a seed that the log stores. Do not use it for secrets:
    /// anybody who can read the log can compute the number.
    pub fn random(&mut self) -> u64 {
        self.random_calls += 1;
        xxhash_rust::xxh3::xxh3_64_with_seed(&self.random_calls.to_le_bytes(), self.seed)
    }

    /// Writes the id counter if it changed. Returns an id that `new_id()` returned and that no
    /// event contains, if there is one.
    pub(crate) fn finish(&mut self) -> Option<u64> {
        self.rows().finish();
        self.ids.unrecorded.first().copied()
    }

    pub(crate) fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the short name of the service.
    pub(crate) fn service_name(&self) -> &'static str {
        self.service
    }

    pub(crate) fn rows(&mut self) -> Rows<'_> {
        Rows {
            keyspace: &mut *self.keyspace,
            access: &self.access,
            ids: &mut self.ids,
            is_new: true,
        }
    }

    pub(crate) fn keyspace(&self) -> &dyn Keyspace {
        self.keyspace
    }

    pub(crate) fn access(&self) -> &Access {
        &self.access
    }
}

/// Read and write access to the rows of one tenant, for `apply`.
///
/// `rows.put(&location)` writes a row, `rows.delete::<Location>(&7u64)` deletes one, and
/// `rows.locations().get(7)` reads one.
pub struct Rows<'a> {
    keyspace: &'a mut dyn KeyspaceMut,
    access: &'a Access,
    ids: &'a mut Ids,
    is_new: bool,
}

impl<'a> Rows<'a> {
    pub(crate) fn new(
        keyspace: &'a mut dyn KeyspaceMut,
        access: &'a Access,
        ids: &'a mut Ids,
    ) -> Rows<'a> {
        Rows { keyspace, access, ids, is_new: false }
    }

    /// Calls `write` with rows whose keyspace is an adapter of this one.
    pub(crate) fn through<K: KeyspaceMut, T>(
        self,
        adapter: impl FnOnce(&'a mut dyn KeyspaceMut) -> K,
        write: impl FnOnce(&mut Rows<'_>) -> T,
    ) -> T {
        let Rows { keyspace, access, ids, is_new } = self;
        let mut adapted = adapter(keyspace);
        write(&mut Rows { keyspace: &mut adapted, access, ids, is_new })
    }

    /// Returns false for committed events, which must not fail.
    pub(crate) fn is_of_new_request(&self) -> bool {
        self.is_new
    }

    pub(crate) fn access(&self) -> &Access {
        self.access
    }

    /// Inserts a row or replaces the row with the same key, and updates its index entries.
    ///
    /// If another row has the same values in a unique index, a new request gets ALREADY_EXISTS.
    ///
    /// # Panics
    /// If a committed event violates a unique index, or if a field of the key is absent.
    pub fn put<R: Row>(&mut self, row: &R) {
        table::put(self, row);
    }

    /// Changes the row with this key: `rows.update_row(&id, |item: &mut Item| item.count += 1)`.
    ///
    /// # Panics
    /// Panics if the row does not exist, if `change` alters its key, and where [`Rows::put`] does.
    pub fn update_row<R: Row>(&mut self, key: &impl Key, change: impl FnOnce(&mut R)) {
        let Some(mut row) = table::Table::<R>::new(&*self).get(key) else {
            panic!("table {} has no row to update with this key; insert it with put()", R::NAME)
        };
        let key_of = |row: &R| {
            let mut packed = Vec::with_capacity(24);
            row.pack_key(&mut packed);
            packed
        };
        let old_key = key_of(&row);
        change(&mut row);
        assert!(
            key_of(&row) == old_key,
            "an update cannot change the key of table {}; delete the row, and put a new one",
            R::NAME
        );
        self.put(&row);
    }

    /// Deletes the row with this key and its index entries. Does nothing if the row does not exist.
    pub fn delete<R: Row>(&mut self, key: &impl Key) {
        table::delete::<R>(self, key);
    }

    /// Applies one event, and raises the id counter to the highest new id in the event.
    pub fn apply<E: Apply>(&mut self, event: E) {
        event.new_ids(&mut |id| self.ids.created(id));
        self.note_needed_version(E::ID, event.needed_version());
        let _replayed = E::HAS_HANDLES.then(Replayed::begin);
        event.apply(self);
    }

    #[inline]
    pub(crate) fn note_needed_version(&self, event: EventId, needed: u32) {
        if needed > self.access.newest_event.get().0 {
            self.access.newest_event.set((needed, event));
        }
    }

    pub(crate) fn note_new_id(&mut self, id: u64) {
        self.ids.created(id);
    }

    pub(crate) fn keyspace(&self) -> &dyn Keyspace {
        self.keyspace
    }

    /// Writes the id counter if the events contain a new id above the stored counter.
    pub(crate) fn finish(&mut self) {
        if self.ids.created_max == 0 {
            return;
        }
        let stored =
            self.ids.stored.unwrap_or_else(|| stored_counter(self.access, &*self.keyspace));
        if self.ids.created_max > stored {
            self.put_raw(PLATFORM_TABLE, ID_COUNTER, &[], &self.ids.created_max.to_be_bytes());
        }
    }

    #[inline]
    pub(crate) fn expect(&mut self, table: u32, field: &dyn Fn(&mut Vec<u8>)) {
        self.access.with_key((table, 0), field, |key, _| self.keyspace.expect(key));
    }

    /// Passes a row to `found` in the spelling of its index entries.
    #[inline]
    pub(crate) fn with_stored_row(&self, table: u32, primary: &[u8], found: &mut dyn FnMut(&[u8])) {
        let source: (&dyn Keyspace, _) = (&*self.keyspace, RowUser::Index);
        self.access.with_value(source, (table, 0), &|out| out.extend_from_slice(primary), found);
    }

    pub(crate) fn put_message<R: Row>(&mut self, row: &R) {
        let fields = |out: &mut Vec<u8>| row.pack_key(out);
        self.access.with_key((R::TABLE, 0), fields, |key, value| {
            value.clear();
            row.write_row(value);
            self.access.put(self.keyspace, key, value);
        });
    }

    pub(crate) fn put_raw(&mut self, table: u32, index: u32, fields: &[u8], value: &[u8]) {
        let fields = |out: &mut Vec<u8>| out.extend_from_slice(fields);
        self.access
            .with_key((table, index), fields, |key, _| self.access.put(self.keyspace, key, value));
    }

    /// Passes the keyspace to code of the platform that writes at most `rows` rows.
    pub(crate) fn write_directly(
        &mut self,
        rows: usize,
        write: impl FnOnce(&mut dyn KeyspaceMut) -> Result<(), Fault>,
    ) {
        self.access.charge(Resource::RowsWritten, rows);
        or_abort(write(self.keyspace));
    }

    /// Writes a row of the platform without a value.
    pub(crate) fn put_platform_row(&mut self, index: u32, fields: &[u8]) {
        self.access.charge(Resource::RowsWritten, 1);
        or_abort(self.keyspace.put(&platform_key(index, fields), &[]));
    }

    pub(crate) fn delete_platform_row(&mut self, index: u32, fields: &[u8]) {
        self.access.charge(Resource::RowsWritten, 1);
        or_abort(self.keyspace.delete(&platform_key(index, fields)));
    }

    pub(crate) fn delete_raw(&mut self, table: u32, index: u32, fields: &[u8]) {
        self.access.charge(Resource::RowsWritten, 1);
        let keyspace = &mut *self.keyspace;
        let fields = |out: &mut Vec<u8>| out.extend_from_slice(fields);
        self.access.with_key((table, index), fields, |key, _| {
            self.access.note("delete", key);
            or_abort(keyspace.delete(key))
        });
    }
}

#[cold]
pub(crate) fn abort_with(refusal: Refusal) -> ! {
    resume_unwind(Box::new(Abort::Refused(refusal)))
}

fn platform_key(index: u32, fields: &[u8]) -> Vec<u8> {
    keyspace::join(TenantId::PLATFORM, PLATFORM_TABLE, index, fields)
}

macro_rules! read_through {
    ($type:ident, $user:ident, $self:ident => $keyspace:expr) => {
        impl Read for $type<'_> {
            fn tenant(&self) -> TenantId {
                self.access.tenant
            }
            fn now(&self) -> Time {
                self.access.has_read_time.set(true);
                self.access.now
            }
            fn version(&$self) -> u32 {
                $self.access.version($keyspace)
            }
            fn is_filling(&$self, index: &AddedIndex) -> bool {
                $self.access.charge(Resource::RowsRead, 1);
                or_abort(index.is_filling($keyspace, $self.access.tenant))
            }
            fn get(&$self, table: u32, index: u32, fields: &dyn Fn(&mut Vec<u8>)) -> Option<Bytes> {
                let source: (&dyn Keyspace, _) = ($keyspace, RowUser::$user);
                $self.access.get(source, table, index, fields)
            }
            fn with_value(
                &$self,
                table_and_index: (u32, u32),
                fields: &dyn Fn(&mut Vec<u8>),
                found: &mut dyn FnMut(&[u8]),
            ) {
                let source: (&dyn Keyspace, _) = ($keyspace, RowUser::$user);
                $self.access.with_value(source, table_and_index, fields, found);
            }
            fn scan(&$self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) {
                let source: (&dyn Keyspace, _) = ($keyspace, RowUser::$user);
                $self.access.scan(source, Direction::Forward, (from, to), each);
            }
            fn scan_backward(&$self, from: &[u8], to: &[u8], each: &mut EachRow<'_>) {
                let source: (&dyn Keyspace, _) = ($keyspace, RowUser::$user);
                $self.access.scan(source, Direction::Backward, (from, to), each);
            }
            fn read_ahead(&self, page: ScanPage, scan: &mut dyn FnMut()) {
                self.access.read_ahead(page, scan);
            }
            fn charge_scanned(&self, bytes: usize) {
                self.access.charge_scanned(bytes);
            }
            fn note_table(&self, table: u32) {
                if let Some(noted) = &self.access.noted_tables {
                    noted.borrow_mut().push(table);
                }
            }
            fn lend_page_rules(&$self) -> table::PageRules {
                let key = or_abort(table::PageKey::of($keyspace, $self.access.tenant));
                table::PageRules {
                    refuses_clear: key.is_some() && RowUser::$user == RowUser::Query,
                    issues_clear: RowUser::$user == RowUser::Apply,
                    key,
                }
            }
            fn lend_keyspace(&$self) -> Option<&dyn Keyspace> {
                RowUser::$user.has_clear_values().then(|| $self.keyspace())
            }
            fn lend_older_entries(&$self) -> Option<OlderEntries<'_>> {
                Some(OlderEntries { personal: $self.access.personal.as_ref()?, space: $keyspace })
            }
        }
    };
}
read_through!(Reader, Query, self => self.keyspace);
read_through!(Tx, Feature, self => &*self.keyspace);
read_through!(Rows, Apply, self => &*self.keyspace);

/// The new ids of one request, and the id counter of its tenant.
#[derive(Clone, Default)]
pub(crate) struct Ids {
    /// The last id that a restore may have lost. `None` until the request reads it.
    lost: Option<u64>,
    /// The id counter of the tenant before this request. `None` until it has been read.
    stored: Option<u64>,
    /// The highest new id in the events of this request, or 0.
    created_max: u64,
    /// The ids from `new_id()` that no recorded event contains yet.
    unrecorded: BTreeSet<u64>,
}

impl Ids {
    fn created(&mut self, id: u64) {
        self.created_max = self.created_max.max(id);
        self.unrecorded.remove(&id);
    }
}

fn stored_counter(access: &Access, keyspace: &dyn Keyspace) -> u64 {
    let mut counter = 0;
    access.with_value(
        (keyspace, RowUser::Apply),
        (PLATFORM_TABLE, ID_COUNTER),
        &|_| {},
        &mut |value| {
            counter = u64::from_be_bytes(value.try_into().expect("the id counter is 8 bytes"))
        },
    );
    counter
}
