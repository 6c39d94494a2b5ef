//! The limits of a replica, with units and reasons. Every queue, cache, batch and message has one.

use onebox_service::Budget;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
pub(crate) const SECOND: u64 = 1_000_000;
const HOUR: u64 = 3600 * SECOND;

/// Microseconds for the dial of a peer, and again for the handshake.
pub const DIAL_TIMEOUT: u64 = 2 * SECOND;
/// The first backoff between two dials, in microseconds.
pub const DIAL_BACKOFF_MIN: u64 = SECOND / 50;
/// The longest backoff between two dials, in microseconds.
pub const DIAL_BACKOFF_MAX: u64 = SECOND;
/// Microseconds between a pong and the next ping.
pub const PING_INTERVAL: u64 = SECOND;
/// The ordinary timeout of a ping, in microseconds.
pub const PING_TIMEOUT_MIN: u64 = 3 * SECOND;
/// The timeout of a ping after several timeouts in a row, in microseconds.
pub const PING_TIMEOUT_MAX: u64 = 24 * SECOND;

/// The configurable limits of one partition's replica. The defaults suit a machine with at least 4
/// GiB of memory for each partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Sealed entries that are not committed yet. With two, one entry can be synced while the next
    /// one waits.
    pub entries_in_flight_max: usize,
    /// The same limit while the entries wait for followers, and not for the leader's disk. With the
    /// default interval, this number covers a round trip of 320 ms.
    pub entries_pipelined_max: usize,
    /// Microseconds between two entries beyond `entries_in_flight_max`, unless the entry is full. A
    /// fast network commits sooner, so pipelining does not split its entries.
    pub pipeline_interval_min: u64,
    /// Bytes at which the open entry is sealed. Large enough to spread the cost of a sync over
    /// thousands of requests, small enough to be written in about a millisecond.
    pub entry_bytes_max: usize,
    /// Requests and timers that one turn executes, even if it has time left. Typical requests take
    /// about a millisecond together.
    pub turn_requests_max: usize,
    /// Rows that the requests of one turn read, scan and write. A turn ends after the request that
    /// exceeds it, even if it has time left.
    pub turn_rows_max: u64,
    /// Rows in one background step: of an index fill, a removal or a migration; at least 1. Requests
    /// wait while a step runs.
    pub index_fill_rows_max: u32,
    /// Bytes of rows at which such a step ends early; at least 1.
    pub index_fill_bytes_max: u32,
    /// Code with personal fields needs a keyring. False for development and tests.
    pub requires_keyring: bool,
    /// The node is in the zone that the operator prefers for leaders.
    pub prefers_to_lead: bool,
    /// Requests in the queue: the full streams of three nodes fit, with room for plain requests.
    /// Further requests are rejected as overload.
    pub queue_requests_max: usize,
    /// Bytes of the requests in the queue.
    pub queue_bytes_max: usize,
    /// Reads that wait for the state to reach a log index. As many may wait for a read index.
    pub reads_waiting_max: usize,
    /// Replies of requests without effect that wait for the commit of the entries they read from.
    /// At the limit, execution pauses.
    pub held_replies_max: usize,
    /// Bytes of an encoded request.
    pub body_bytes_max: usize,
    /// Bytes of an encoded response. Sessions and idempotency keys retain responses of up to this
    /// size.
    pub response_bytes_max: usize,
    /// Microseconds by which the wall clock may be ahead of the last entry when the process starts.
    /// Log time does not follow a greater leap, unless other voters confirm the clock. It could
    /// never go back, so a wrong clock would keep sessions and idempotency keys for years.
    pub clock_leap_max: u64,
    /// Bytes of rows that are not in the checkpoint yet. At the limit, execution waits for the
    /// flush.
    pub dirty_bytes_max: usize,
    /// Bytes of log after the checkpoint at which a flush starts. Limits the replay at startup.
    pub log_replay_bytes_max: u64,
    /// Free bytes on the disk below which writes are refused: enough for two segments and a typical
    /// flush. Writes resume when an eighth more is free. A flush that needs more space is
    /// postponed, and writes are refused until it succeeds.
    pub disk_free_min: u64,
    /// If a sync of the log takes longer than this, in microseconds, the disk counts as hanging. A
    /// leader then transfers its leadership. The default is many times the duration of a slow sync,
    /// and short enough for clients to wait.
    pub sync_stall_max: u64,
    /// Bytes of unsynced entries above which a replica with a quorum in memory waits for its disk.
    /// The actual limit is at most a quarter of the largest log frame.
    pub unsynced_bytes_max: u64,
    /// Tenants in the partition. Thousands are expected; each costs one row.
    pub tenants_max: u64,
    /// Open sessions in the partition. Gateways and batch jobs have sessions, not users.
    pub sessions_max: u64,
    /// Microseconds after which an unused session expires.
    pub session_idle_max: u64,
    /// Unacknowledged responses of one session. This also limits the responses that the replica
    /// retains for the session.
    pub session_window_max: u64,
    /// Idempotency keys of one tenant. At the limit, requests with a new key are refused; keys are
    /// never removed before they expire.
    pub idempotency_keys_max: u64,
    /// Rows that the imports of one tenant remember. Each import counts as a multiple of 1,024.
    pub import_rows_max: u64,
    /// Microseconds for which an idempotency key and its response are retained.
    pub idempotency_retention: u64,
    /// See [`EXPIRED_PER_ENTRY_MAX`]. Only simulations change it, because all replicas and all
    /// replays of a log need the same value.
    pub expired_per_entry_max: usize,
    /// Bytes of entries in one message to a peer, unless a single entry is larger. The actual limit
    /// is at most a quarter of the largest log frame.
    pub message_bytes_max: u64,
    /// Append messages to one peer that are not acknowledged yet.
    pub messages_in_flight_max: usize,
    /// Committed entries that a majority has not applied yet. Does not apply with
    /// [`AckPolicy::Committed`](crate::AckPolicy::Committed). The default is about 1 s of work.
    pub entries_unapplied_max: usize,
    /// Bytes of proposed entries that are not committed yet.
    pub uncommitted_bytes_max: u64,
    /// Bytes of committed entries that are applied at once. Limits a turn during a replay.
    pub committed_bytes_per_turn: u64,
    /// Bytes of applied entries that stay in memory for slow followers.
    pub entry_cache_bytes_max: usize,
    /// Bytes of rows in one snapshot chunk.
    pub snapshot_chunk_bytes: usize,
    /// Flushed segments that a leader keeps in `log/` for peers that need their entries. Older
    /// segments move to the history. A peer that needs their entries must fetch a snapshot.
    pub log_segments_kept_max: usize,
    /// Flushed segments that a replica keeps in `log/` while a peer fetches a snapshot from it. The
    /// peer needs all entries after the snapshot. With fewer segments, a new node could not catch
    /// up with a busy cluster. If the disk is nearly full, only the two other limits apply.
    pub log_segments_kept_for_snapshots: usize,
    /// Flushed segments that a follower keeps in `log/`, because it can become leader.
    pub log_segments_kept_by_followers: usize,
    /// Budget of one write request. A request that uses the whole budget takes about 100 ms. No
    /// other write is executed during this time.
    pub budget: Budget,
    /// Budget of one read-only request. It is higher because reads run in parallel to writes.
    pub query_budget: Budget,
}

/// Repairs of one tenant. Their rows never expire.
pub const REPAIRS_MAX: u64 = 10_000;
/// Bytes of the name of a repair.
pub const REPAIR_NAME_BYTES_MAX: usize = 200;
/// Bytes of the reason of a repair.
pub const REPAIR_REASON_BYTES_MAX: usize = 1_000;

/// Heartbeats after which a node reports a running request to its peers, which then delay it. Less
/// than the shortest election timeout, so that the next leader receives the report before the
/// client's retry.
pub const REQUEST_HELD_AFTER_HEARTBEATS: u64 = 2;
/// The same limit in microseconds, for nodes with long heartbeats.
pub const REQUEST_HELD_AFTER_MAX: u64 = SECOND / 10;
/// Microseconds between two reports about the same running request.
pub const REPORT_INTERVAL: u64 = SECOND / 2;
/// Microseconds for which a thread may wait, as for a disk, before it counts as blocked.
pub const BLOCKED_AFTER: u64 = SECOND;

/// Microseconds of processor time that a blocked thread stays below in that time.
pub const BLOCKED_COMPUTES_MAX: u64 = 5_000;

/// Microseconds on a processor after which a request counts as endless. All nodes then refuse
/// it, and its node sends no further heartbeats.
pub const REQUEST_REFUSED_AFTER: u64 = 2 * SECOND;
/// Microseconds on a processor after which a query ends with RESOURCE_EXHAUSTED.
pub const QUERY_TIME_MAX: u64 = 2 * SECOND;
/// Further microseconds on a processor after which a query that reads no row counts as endless.
pub const QUERY_REFUSED_AFTER: u64 = SECOND;
/// Microseconds for which all nodes refuse an endless request.
pub const REQUEST_REFUSED_FOR: u64 = 600 * SECOND;
/// Microseconds after which the process that runs an endless request restarts.
pub const REQUEST_RESTART_AFTER: u64 = 10 * SECOND;
/// Slow requests that a replica remembers. Each has stopped a node for a while, so there are few.
/// The newest replaces the oldest.
pub const SLOW_REQUESTS_MAX: usize = 256;
/// Refused requests of one tenant to one method at which the method is refused to the tenant.
pub const SLOW_REQUESTS_PER_METHOD_MAX: usize = 2;
/// Expired idempotency keys, sessions and rows of responses that one entry removes. Limits the
/// pause that expiry causes.
pub const EXPIRED_PER_ENTRY_MAX: usize = 256;
/// Microseconds after which a turn begins no further request, timer or message.
pub const TURN_MICROS_MAX: u64 = 5_000;

/// Due timers that a leader finds in one turn.
pub const TIMERS_FOUND_PER_TURN_MAX: usize = 1_024;

/// Due timers among which a leader shares its time fairly. Further timers wait for these.
pub const TIMERS_DUE_MAX: usize = 1_000_000;

/// The cost of a request without its rows, bytes and script steps. The unit of cost is one
/// microsecond. A write costs at least one unit for each row.
pub const REQUEST_COST: u64 = 8;
/// The credit that a tenant receives per round of a fair queue: about ten small requests.
pub const QUANTUM: i64 = 256;
/// The highest debt of a tenant in a fair queue. It exceeds the cost of the longest request.
pub const DEBT_MAX: i64 = 8_000 * QUANTUM;

/// The time after queries of different tenants in which no tenant receives all readers.
pub const READER_RESERVE_MICROS: u64 = 60_000_000;
/// The cost after which a turn ends while several tenants are awake. A new request waits for the
/// current turn, and its response waits for a further one.
pub const SHARED_TURN_COST_MAX: u64 = 2_048;
/// The last eighth of a fair queue is reserved for quiet tenants.
pub const QUEUE_RESERVE_DIVISOR: usize = 8;
/// A tenant is quiet while it occupies at most this part of a fair queue.
pub const QUIET_TENANT_DIVISOR: usize = 1_024;
/// Seconds without a request after which a replica removes the counters of a tenant.
pub const TENANT_IDLE_SECONDS_MAX: u64 = 60;
/// Tenants whose row and quota are cached, besides the tenants of the open entry.
pub const CACHED_TENANTS_MAX: usize = 1_024;
/// Newly acknowledged responses at which a session's rows are trimmed. Trimming at every request
/// would double its writes.
pub const SESSION_TRIM_STEP: u64 = 64;
/// Session ids that a new timeline skips: more than its predecessor can have opened after the entry
/// at which it ended.
pub const SESSIONS_SKIPPED: u64 = 1 << 32;
/// Idempotency keys that one entry shortens when log time is set back. Part of the log format.
pub const TIME_RESET_KEYS_MAX: usize = 1_024;
/// The persons with one idempotency key whose requests are compared with that of a stranger.
pub(crate) const PERSONS_PER_KEY_MAX: usize = 64;
/// Idempotency keys that a tenant remembers after their responses have expired. From half of this
/// number on, a new key can push out an old one.
pub const USED_KEYS_MAX: u64 = 8 * 1024 * 1024;
/// Days for which such a key is remembered.
pub const USED_KEY_DAYS: u64 = 400;
/// Named subscriptions of one tenant.
pub const SUBSCRIPTIONS_MAX: usize = 100;
/// Parked events of one subscription. The next rejected event blocks the subscription.
pub const PARKED_EVENTS_MAX: usize = 1_000;
/// Values of a parallel subscription that have unfinished events. Further values wait.
pub const OPEN_VALUES_MAX: usize = 1_000;
/// Bytes of events in the memory of a parallel webhook, beyond which a value keeps only one event.
pub const QUEUED_EVENT_BYTES_MAX: usize = 2 * 1024 * 1024;
/// Requests, reads and commands that all parallel webhooks of a partition have in progress.
pub const PARALLEL_ACTIONS_MAX: usize = 512;
/// The longest `Retry-After` of a webhook that delays the next attempt, in microseconds.
pub const RETRY_AFTER_MAX: u64 = 3_600 * SECOND;
/// Bytes of an error in the row of a subscription, an outbox or a receipt.
pub const DELIVERY_ERROR_BYTES_MAX: usize = 300;
/// Timers, outboxes and calls of a partition that `resume` counts, of each kind.
pub const BACKLOG_ROWS_MAX: usize = 20_000;
/// Failing steps and results that a tenant sets aside. Further ones stop its own outbox.
pub const PARKED_MESSAGES_MAX: u64 = 1_000;
/// Outboxes that a partition delivers at a time. Webhooks, followed services and consumers each have
/// twice as many actions in progress.
pub const ACTIONS_IN_PROGRESS_MAX: usize = 128;
/// Rows in the index of active outboxes and webhooks that one poll of the dispatcher reads.
pub const ACTIVE_ROWS_PER_POLL_MAX: usize = 64;
/// Ticks after a commit for which a leader waits for further voters to confirm a disputed entry.
pub const CONFIRMATION_TICKS_MAX: u64 = 20;
/// Ticks for which a replica declines leadership after a majority has disputed its entry.
pub const OUTVOTED_TICKS: u64 = 1_200;
/// Disputed entries in the report of a follower. The newest replaces the oldest.
pub const DISPUTED_ENTRIES_MAX: usize = 64;
/// Ids and idempotency keys of unconfirmed requests in memory. The newest replaces the oldest.
pub const UNCONFIRMED_HASHES_MAX: usize = 65_536;
/// Snapshot chunks that a sender sends ahead of a receiver's acknowledgements, and that the
/// receiver keeps in memory.
pub const SNAPSHOT_CHUNKS_IN_FLIGHT_MAX: usize = 8;

/// Rows in one batch of a moving tenant. Requests wait while a leader reads or writes a batch.
pub const MOVE_BATCH_ROWS_MAX: usize = 1_024;
/// Bytes of the keys that a moving tenant has changed since their copy. More cancel the move.
pub const MOVE_CHANGED_BYTES_MAX: usize = 32 * MIB;
/// Microseconds for which a tenant pauses before its switch. The tenant then writes for as long.
pub const MOVE_PAUSE_MAX: u64 = SECOND;
/// The pauses of that length after which a move is cancelled.
pub const MOVE_LONG_PAUSES_MAX: u32 = 10;
/// Microseconds by which the source's log time may be ahead. The destination adopts that time.
pub const MOVE_CLOCK_SKEW_MAX: u64 = 4 * CLOCK_SKEW_MAX;

/// Bytes of the request and the result in a sample. Larger requests are not sampled.
pub const SAMPLE_BYTES_MAX: usize = 64 << 10;

/// Bytes of the samples that wait for an upload. Further samples are discarded.
pub const SAMPLES_BYTES_MAX: usize = 4 << 20;

/// Examples that a replay keeps for each method and kind of difference.
pub const REPLAY_EXAMPLES_MAX: usize = 3;

/// Ticks for which a stopping leader without a successor waits for its last upload to the archive.
pub const ARCHIVE_DRAIN_TICKS_MAX: u64 = 60;

/// Ticks beyond the interval of uploads after which an archive is behind, and its cluster is not
/// healthy.
pub const ARCHIVE_DELAY_TICKS_MAX: u64 = 1_200;

/// Bytes of events or rows that a compaction reads at once, and at which a batch of a stream ends.
pub const COMPACTION_BATCH_BYTES: usize = 256 * KIB;

/// The names in one listing of objects that are given up.
pub const DELETED_OBJECTS_PER_LISTING: usize = 1_000;

/// Ticks for which a replica that cannot rebuild its lost checkpoint waits for a leader.
pub const LOST_CHECKPOINT_TICKS_MAX: u64 = 60;

/// Consecutive failures after which the upload of a checkpoint starts over. Its read transaction
/// keeps the checkpoint from reusing pages.
pub const CHECKPOINT_UPLOAD_FAILURES_MAX: u32 = 10;
/// Consecutive failures of the archive that raise no alarm while a new leader fetches old entries.
pub const ARCHIVE_GAP_FAILURES_MAX: u32 = 20;
/// Members of a partition, including learners.
pub const MEMBERS_MAX: usize = 16;
/// Voters below which a replica syncs entries before it acknowledges them, with any durability.
pub const MEMORY_QUORUM_VOTERS_MIN: usize = 4;
/// Committed entries that a learner may lack when it is promoted to voter.
pub const PROMOTION_LAG_MAX: u64 = 1_000;
/// Ticks for which a member's report of its supported versions is valid. Installing another build
/// takes longer.
pub const VERSION_REPORT_TICKS_MAX: u64 = 40;
/// Microseconds by which the timestamp of a version report may differ from this replica's clock. An
/// older report may have been delayed.
pub const VERSION_REPORT_SKEW_MAX: u64 = 2 * SECOND;
/// The default limit of a migration's background work in one partition, in rows or events.
pub const MIGRATION_ROWS_PER_SECOND_DEFAULT: u32 = 20_000;
/// A fill or a migration needs spare disk space once its rows in a partition reach `disk_free_min`
/// divided by this number.
pub const MIGRATION_SMALL_DIVISOR: u64 = 128;
/// Between two measurements of the disk, these rows take at most the spare space divided by this
/// number. The log, the history and the checkpoint each store them, and partitions share the disk.
pub const MIGRATION_SPARE_DIVISOR: u64 = 16;
/// Tenants in one page of a migration's progress.
pub const MIGRATION_LISTED_MAX: u64 = 500;
/// Bytes of the panic message that a failed step of a migration stores.
pub const MIGRATION_PROBLEM_BYTES_MAX: usize = KIB;
/// Earlier events in one command or step of a rebuild. Requests wait while the leader applies them.
pub const REPLAY_EVENTS_MAX: usize = 256;
/// Bytes of events at which such a command ends early.
pub const REPLAY_BYTES_MAX: usize = 128 * KIB;
/// Rows or events in one step of a migration in TypeScript. A power of 4.
pub const SCRIPT_STEP_ITEMS_MAX: usize = 64;
/// Bytes of rows that such a step writes, unless it has only one row or event.
pub const SCRIPT_STEP_BYTES_MAX: usize = MIB;
/// Bytes of new events that a leader keeps for the tenants that a rebuild has not caught up with.
pub const RECENT_EVENTS_BYTES_MAX: usize = 16 * MIB;
/// Reads that a leader runs with both versions of a rebuild in one tick, and as many writes.
pub const COMPARED_PER_TICK_MAX: u32 = 4;
/// The lowest election timeout that can be configured, in ticks.
pub const ELECTION_TICKS_MIN: usize = 3;
/// Upper bound for the bytes of an entry's header, and of its last record without request, response
/// and events.
const ENTRY_OVERHEAD_BYTES: usize = MIB;
/// Bytes of entries after which a mirror flushes. A restart fetches about as many again.
pub const MIRROR_REPLAY_BYTES_MAX: u64 = 4 * MIB as u64;
/// Rows that a mirror passes to its database at once.
pub const MIRROR_WRITE_ROWS_MAX: u64 = 2_000;
/// Bytes of rows after which a mirror passes them to its database.
pub const MIRROR_WRITE_BYTES_MAX: usize = MIB;
/// Bytes of a row's key. Keys are held in memory and compared often.
pub const KEY_BYTES_MAX: u32 = 1024;
/// Microseconds by which a leader's clock may differ from the median clock of the voters.
pub const CLOCK_SKEW_MAX: u64 = SECOND / 2;
/// Ticks for which a peer's clock sample is preferred to samples with a longer delay. A sample
/// expires after twice as many ticks.
pub const CLOCK_SAMPLE_TICKS: u64 = 40;
/// The longest forward jump of the wall clock that log time follows, in microseconds, if no other
/// voter's clock is known. Otherwise log time follows the median clock of the voters.
pub const CLOCK_JUMP_MAX: u64 = 60 * SECOND;

impl Limits {
    /// Returns the size of the largest possible entry: one that was almost full when it received a
    /// request of maximum size.
    pub fn entry_bytes_at_most(&self) -> usize {
        let record = self.body_bytes_max + self.response_bytes_max + self.budget.bytes_max as usize;
        // Encryption adds fewer bytes to a record than the record has.
        2 * self.entry_bytes_max + record + ENTRY_OVERHEAD_BYTES
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            entries_in_flight_max: 2,
            entries_pipelined_max: 32,
            pipeline_interval_min: SECOND / 100,
            entry_bytes_max: MIB,
            turn_requests_max: 256,

            turn_rows_max: 50_000,
            index_fill_rows_max: 1024,
            index_fill_bytes_max: MIB as u32,
            requires_keyring: false,
            prefers_to_lead: false,
            queue_requests_max: 64 * KIB,
            queue_bytes_max: 64 * MIB,
            reads_waiting_max: 16 * KIB,
            held_replies_max: 16 * KIB,
            body_bytes_max: MIB,
            response_bytes_max: 4 * MIB,
            clock_leap_max: 180 * 24 * HOUR,
            dirty_bytes_max: 256 * MIB,
            log_replay_bytes_max: 512 * MIB as u64,
            disk_free_min: 640 * MIB as u64,
            sync_stall_max: SECOND,
            unsynced_bytes_max: 8 * MIB as u64,
            tenants_max: 10_000,
            sessions_max: 4_096,
            session_idle_max: HOUR,
            session_window_max: 64 * KIB as u64,
            idempotency_keys_max: 10_000_000,
            import_rows_max: 100_000_000,
            idempotency_retention: 24 * HOUR,
            expired_per_entry_max: EXPIRED_PER_ENTRY_MAX,
            message_bytes_max: MIB as u64,
            messages_in_flight_max: 256,
            entries_unapplied_max: 1_024,
            uncommitted_bytes_max: 64 * MIB as u64,
            committed_bytes_per_turn: MIB as u64,
            entry_cache_bytes_max: 4 * MIB,
            snapshot_chunk_bytes: 256 * KIB,
            log_segments_kept_max: 8,
            log_segments_kept_for_snapshots: 128,
            log_segments_kept_by_followers: 2,
            budget: Budget {
                rows_read_max: 50_000,
                rows_written_max: 50_000,
                scan_steps_max: 50_000,
                bytes_max: 16 * MIB as u32,
                events_max: 10_000,
                new_ids_max: 50_000,
                key_bytes_max: KEY_BYTES_MAX,
            },
            query_budget: Budget {
                rows_read_max: 200_000,
                rows_written_max: 0,
                scan_steps_max: 200_000,
                bytes_max: 32 * MIB as u32,
                events_max: 0,
                new_ids_max: 0,
                key_bytes_max: KEY_BYTES_MAX,
            },
        }
    }
}

/// Messages that one command returns to their sender.
pub const RETURNED_MESSAGES_MAX: u64 = 256;

/// Rows that one step of a [census](crate::capabilities::census) reads.
pub const CENSUS_ROWS_PER_STEP_MAX: usize = 2_000;

/// Problems of each monitor that a [census](crate::capabilities::census) keeps as
/// examples.
pub const CENSUS_EXAMPLES_MAX: usize = 10;

/// Key ranges that a live query keeps. The closest ones are joined, so it may run needlessly.
pub const WATCH_RANGES_MAX: usize = 32;

/// Live queries whose key ranges a replica keeps. Further ones run again after any commit.
pub const WATCHES_MAX: usize = 500_000;

/// Bytes of the last changed keys, with which a query is compared that ran during a commit.
pub const RECENT_KEYS_BYTES_MAX: usize = 256 * KIB;
