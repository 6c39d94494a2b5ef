//! Passes work to tokio without its type.
//!
//! The compiler generates tokio's task code again for each type of future, several times over. These
//! functions share one copy, for an allocation and an indirect call. Use them for all work that
//! does not run for each request.

use std::any::Any;
use std::future::poll_fn;
use std::pin::{Pin, pin};

use tokio::runtime::Runtime;
use tokio::task::{JoinError, JoinHandle};

/// A future whose type states only its output.
pub type Task<T> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Returns a future for the method `spawn` of a runtime.
pub fn task<T>(work: impl Future<Output = T> + Send + 'static) -> Task<T> {
    Box::pin(work)
}

/// Like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(task(work))
}

/// Like [`tokio::task::spawn_blocking`]: the work starts at once, and outlives the returned future.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Task<Result<T, JoinError>> {
    let started = start_blocking(Box::new(move || Box::new(work())));
    task(async { Ok(*started.await?.downcast::<T>().expect("the work returns this type")) })
}

type AnyOutput = Box<dyn Any + Send>;

fn start_blocking(work: Box<dyn FnOnce() -> AnyOutput + Send>) -> JoinHandle<AnyOutput> {
    tokio::task::spawn_blocking(work)
}

/// Like [`Runtime::block_on`].
pub fn block_on<T>(runtime: &Runtime, work: impl Future<Output = T>) -> T {
    let mut work = Box::pin(work);
    let mut output = None;
    run(runtime, pin!(poll_fn(|context| work.as_mut().poll(context).map(|it| output = Some(it)))));
    output.expect("the work has ended")
}

fn run(runtime: &Runtime, work: Pin<&mut dyn Future<Output = ()>>) {
    runtime.block_on(work);
}
