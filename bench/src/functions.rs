//! Measures one transfer of the ledger: in Rust, in compiled and in interpreted WebAssembly, and in
//! Luau.
//!
//! Each variant runs the same requests in an executor of its own, with the state in memory. The
//! time includes the lookup of the function, `apply`, and the record in the log entry. Scripts
//! cannot read rows, so the Luau variant reads them in Rust, and leaves only the checks to Luau.

use std::ops::RangeInclusive;
use std::sync::{Arc, LazyLock};
use std::time::Instant;

use ::ledger::{
    Ledger, NewAccount, OpenAccounts, OpenAccountsRequest, SCHEMA, Tables, Transfer,
    TransferRequest, TransferResponse, Transferred,
};
use onebox_replica::{ExecutionOutcome, Executor, Limits};
use onebox_service::attempt::{Attempt, Command, Reply, RequestId, Sequence, SessionId};
use onebox_service::function::registry::{FunctionCommand, Verb};
use onebox_service::function::{ModuleId, Runtime};
use onebox_service::with_function::WithFunction;
use onebox_service::{
    ANONYMOUS, Hook, Method, MethodId, Outcome, Read, Reader, Schema, Service, Time, Tx,
};
use onebox_store::memory::MemoryDisk;
use onebox_store::names::NodeId;
use onebox_store::state::{State, StateOptions};
use onebox_store::{LogIndex, Term};
use onebox_wasm::{Options, Wasm};
use prost::Message;

const MODULE: &[u8] = include_bytes!("../../examples/functions/modules/transfer.wasm");
const SCRIPT: &str = r#"
if input.from:sub(1, 1) == "@" or input.to:sub(1, 1) == "@" then refuse("reserved") end
if input.from == input.to then refuse("same account") end
if input.payer.currency ~= input.payee.currency then refuse("currencies differ") end
local remains = input.payer.balance - input.payer.held - input.amount
if remains < 0 and not input.payer.may_be_negative then refuse("not enough money") end
"#;
const ACCOUNTS: u64 = 1_000;
const ROUNDS: usize = 41;
const TRANSFERS_PER_ROUND: u64 = 1_000;
const NOW: Time = Time(1);

/// Runs the benchmark `functions`.
pub(crate) fn run() {
    let interpreter = Wasm::new(Options { interprets: true, ..Options::default() });
    let interpreted = interpreter.compile(MODULE).expect("the module is valid");
    let interpreted = WithFunction::new(Arc::new(Ledger), interpreted).expect("it fits the ledger");
    let mut variants = [
        ("Rust", Partition::new(Ledger)),
        ("WebAssembly, compiled", Partition::new(Ledger).with_pushed_module()),
        ("WebAssembly, interpreted", Partition::new(interpreted)),
        ("Luau", Partition::new(Scripted { service: Ledger })),
    ];
    let mut micros = variants.each_ref().map(|_| Vec::new());
    for _ in 0..ROUNDS {
        for ((_, partition), micros) in variants.iter_mut().zip(&mut micros) {
            micros.push(partition.measure_round());
        }
    }
    let medians = micros.map(|mut micros| {
        micros.sort_by(f64::total_cmp);
        micros[ROUNDS / 2]
    });
    println!("median of {ROUNDS} alternating rounds of {TRANSFERS_PER_ROUND} transfers");
    println!("{:<26} {:>14} {:>12}", "", "us / transfer", "times Rust");
    for ((name, _), median) in variants.iter().zip(medians) {
        println!("{name:<26} {median:>14.2} {:>12.2}", median / medians[0]);
    }
}

struct Partition {
    executor: Executor,
    session: SessionId,
    sequence: u64,
}

impl Partition {
    fn new(service: impl Service) -> Partition {
        let (node, flush_bytes_target) = (NodeId(1), usize::MAX / 4);
        let options = StateOptions { cache_bytes: 1 << 20, hash_seed: 1, flush_bytes_target, node };
        let (state, _) = State::open(Arc::new(MemoryDisk::new()), options).expect("in memory");
        let mut executor = Executor::new(Arc::new(service), Limits::default(), state);
        executor.begin_entry(NOW, 1).expect("in memory");
        let mut partition = Partition { executor, session: SessionId(0), sequence: 0 };
        let open = partition.attempt(Command::OpenSession);
        let Reply::Opened(session) = partition.execute(&open) else { panic!("no session") };
        (partition.session, partition.sequence) = (session, 0);
        let account = |number| NewAccount {
            id: format!("account-{number}").into(),
            currency: "EUR".into(),
            may_be_negative: true,
        };
        let accounts = (0..ACCOUNTS).map(account).collect();
        let open = partition.call::<OpenAccounts>(&OpenAccountsRequest { accounts });
        partition.execute(&open);
        partition
    }

    fn with_pushed_module(mut self) -> Partition {
        let store = FunctionCommand::store("", vec![Transfer::NAME.into()], MODULE.to_vec());
        for command in [store, FunctionCommand::change(Verb::Activate, ModuleId::of(MODULE), 0)] {
            self.executor.change_functions(&command).expect("in memory");
        }
        self
    }

    /// Returns the microseconds per transfer.
    fn measure_round(&mut self) -> f64 {
        let attempts = Vec::from_iter((0..TRANSFERS_PER_ROUND).map(|_| {
            let (number, account) =
                (self.sequence, |at| format!("account-{}", at % ACCOUNTS).into());
            let (id, from, to) =
                (format!("order-{number}").into(), account(7 * number), account(7 * number + 1));
            self.call::<Transfer>(&TransferRequest {
                id,
                from,
                to,
                amount: 5,
                ..Default::default()
            })
        }));
        let began = Instant::now();
        for attempt in &attempts {
            self.execute(attempt);
        }
        let elapsed = began.elapsed();
        self.executor.seal_entry().expect("in memory");
        let index = LogIndex(self.executor.state().applied().index.0 + 1);
        self.executor.state_mut().commit_entry(index, Term(1), NOW);
        self.executor.begin_entry(NOW, 1).expect("in memory");
        elapsed.as_secs_f64() * 1e6 / TRANSFERS_PER_ROUND as f64
    }

    fn call<M: Method>(&mut self, request: &M::Request) -> Attempt {
        let (tenant, body) = ("default".to_owned(), request.encode_to_vec());
        let caller = ANONYMOUS.clone();
        self.attempt(Command::Call { tenant, method: M::ID, body: body.into(), key: None, caller })
    }

    fn attempt(&mut self, command: Command) -> Attempt {
        self.sequence += 1;
        let (session, sequence) = (self.session, Sequence(self.sequence));
        let id = RequestId { session, sequence, not_after: Time(u64::MAX) };
        Attempt { id, acknowledged_below: sequence, command }
    }

    fn execute(&mut self, attempt: &Attempt) -> Reply {
        match self.executor.execute(attempt, onebox_replica::Room::Enough) {
            Ok(ExecutionOutcome::TookEffect(reply)) => reply,
            failure => panic!("a request of the benchmark has failed: {failure:?}"),
        }
    }
}

/// The ledger, with a script that decides about transfers.
struct Scripted {
    service: Ledger,
}

impl Service for Scripted {
    fn versions(&self) -> RangeInclusive<u32> {
        self.service.versions()
    }
    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        if method != Transfer::ID {
            return self.service.execute(method, tx, request);
        }
        let TransferRequest { id, from, to, amount, note, .. } =
            Message::decode(request).expect("the request is valid");
        assert!(tx.transfers().get(&id).is_none());
        let [payer, payee] = [&from, &to].map(|id| {
            let ::ledger::Account { currency, balance, held, may_be_negative, .. } =
                tx.accounts().get(id)?;
            Some(Account { currency: currency.into(), balance, held, may_be_negative })
        });
        let hook =
            TransferHook { from: from.to_string(), to: to.to_string(), amount, payer, payee };
        onebox_script::run(SCRIPT, &hook)?;
        tx.record(Transferred { id, from, to, amount, note, at: None });
        Ok(TransferResponse { at: Some(tx.now().into()) }.encode_to_vec())
    }
    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        self.service.query(method, reader, request)
    }
    onebox_service::forward_to_service!();
}

#[derive(Clone, PartialEq, Message)]
struct TransferHook {
    #[prost(string, tag = "1")]
    from: String,
    #[prost(string, tag = "2")]
    to: String,
    #[prost(int64, tag = "3")]
    amount: i64,
    #[prost(message, optional, tag = "4")]
    payer: Option<Account>,
    #[prost(message, optional, tag = "5")]
    payee: Option<Account>,
}

#[derive(Clone, PartialEq, Message)]
struct Account {
    #[prost(string, tag = "1")]
    currency: String,
    #[prost(int64, tag = "2")]
    balance: i64,
    #[prost(int64, tag = "3")]
    held: i64,
    #[prost(bool, tag = "4")]
    may_be_negative: bool,
}

impl Hook for TransferHook {
    const NAME: &'static str = "transfer";
    const INPUT: &'static str = "bench.TransferHook";
    const OUTPUT: &'static str = "bench.Accepted";
    type Output = ();

    fn schema() -> &'static Schema {
        static WITH_HOOK: LazyLock<Schema> = LazyLock::new(|| {
            let source = include_str!("functions.proto");
            let file = protox::file::File::from_source("functions.proto", source);
            let file = file.expect("the schema is valid").file_descriptor_proto().clone();
            let set = protox::prost_reflect::prost_types::FileDescriptorSet { file: vec![file] };
            Schema { descriptors: set.encode_to_vec().leak(), ..SCHEMA }
        });
        &WITH_HOOK
    }
}
