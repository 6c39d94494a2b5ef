//! Runs many workers concurrently until they have received a given number of responses.

use std::net::SocketAddr;
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use test_harness::Server;

use crate::setup::client::Connection;
use crate::setup::worker::{Comparison, Worker};

/// The time limit for the responses of a load.
const RESPONSES_TIME_MAX: Duration = Duration::from_secs(120);

pub(crate) struct Load {
    pub(crate) workers: Vec<Worker>,
}

/// Counts the responses.
#[derive(Default)]
struct Count {
    answers: Mutex<u64>,
    more: Condvar,
}

impl Load {
    /// Creates `workers` workers, each with its own area of the warehouse.
    pub(crate) fn new(server: &Server, workers: usize, seed: u64) -> Load {
        let mut connection = server.connect();
        Load {
            workers: (0..workers)
                .map(|number| Worker::new(&mut connection, number, seed))
                .collect(),
        }
    }

    /// Runs all workers, calls `end` after `answers` responses in total, and returns when all
    /// workers have stopped.
    pub(crate) fn run(&mut self, server: Server, answers: u64, end: impl FnOnce(Server)) {
        let count = Count::default();
        let address = server.address();
        thread::scope(|scope| {
            for worker in &mut self.workers {
                scope.spawn(|| worker.work(address, || count.add()));
            }
            // A panic here drops the server, which also stops the workers.
            let reached = count.await_reaching(answers);
            assert!(reached, "the load stalled:\n{}", server.log());
            end(server);
        });
    }

    pub(crate) fn acknowledged(&self) -> u64 {
        self.workers.iter().map(|worker| worker.acknowledged).sum()
    }

    /// Compares the area of every worker with the data on the server.
    pub(crate) fn compare(&mut self, address: SocketAddr) -> Comparison {
        let mut sum = Comparison::default();
        thread::scope(|scope| {
            let compared = self.workers.iter_mut().map(|worker| {
                scope.spawn(move || {
                    worker.compare(
                        &mut Connection::open(address).expect("a ready server accepts connections"),
                    )
                })
            });
            let compared: Vec<_> = compared.collect();
            compared.into_iter().for_each(|thread| {
                sum.add(
                    thread.join().expect(
                        "the data matches the responses; the panic above shows the difference",
                    ),
                )
            });
        });
        sum
    }
}

impl Count {
    fn add(&self) {
        *self.answers.lock().unwrap_or_else(PoisonError::into_inner) += 1;
        self.more.notify_all();
    }

    fn await_reaching(&self, answers: u64) -> bool {
        let count = self.answers.lock().unwrap_or_else(PoisonError::into_inner);
        let waited =
            self.more.wait_timeout_while(count, RESPONSES_TIME_MAX, |count| *count < answers);
        *waited.unwrap_or_else(PoisonError::into_inner).0 >= answers
    }
}
