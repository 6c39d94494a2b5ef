//! The clients of the demo: each sends one write after the other, retries until it is acknowledged,
//! and keeps the response.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use onebox_api::http_client::{Codec, HttpClient, HttpRequest};
use onebox_api::load::Load;
use onebox_simulator::Random;
use tokio::sync::{Mutex, RwLock};
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval_at};

use super::timeline::Timeline;

/// The context that all clients share.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) client: HttpClient,
    pub(super) codec: Codec,
    pub(super) load: Arc<Mutex<Box<dyn Load>>>,
    pub(super) timeline: Arc<Timeline>,
    /// Each write holds the shared lock until it is counted.
    pub(super) writing: Arc<RwLock<()>>,
}

/// An acknowledged write.
pub(super) struct Write {
    request: HttpRequest,
    key: String,
    /// The hash of the response.
    response: u64,
}

/// The running clients.
pub(super) struct Clients {
    tasks: JoinSet<Result<Vec<Write>, String>>,
    is_stopped: Arc<AtomicBool>,
}

impl Clients {
    /// Starts `count` clients that together send up to `rate` writes per second.
    pub(super) fn start(count: usize, rate: u32, context: &Context) -> Clients {
        let is_stopped = Arc::new(AtomicBool::new(false));
        let mut tasks = JoinSet::new();
        for client in 0..count {
            let pace = Duration::from_secs(1) * count as u32 / rate;
            let first = Instant::now() + pace * client as u32 / count as u32;
            tasks.spawn(write(client, (first, pace), context.clone(), Arc::clone(&is_stopped)));
        }
        Clients { tasks, is_stopped }
    }

    /// Returns when a client fails.
    pub(super) async fn failure(&mut self) -> String {
        match self.tasks.join_next().await {
            Some(Ok(Err(why))) => why,
            Some(Ok(Ok(_))) | None => "a client ended before the load did".to_owned(),
            Some(Err(panic)) => panic.to_string(),
        }
    }

    /// Waits until each client has the response to its last write, and returns all acknowledged
    /// writes.
    ///
    /// # Errors
    /// Returns a description if a write received no response.
    pub(super) async fn stop(mut self) -> Result<Vec<Vec<Write>>, String> {
        self.is_stopped.store(true, Ordering::Release);
        let mut writes = Vec::new();
        while let Some(ended) = self.tasks.join_next().await {
            writes.push(ended.map_err(|panic| panic.to_string())??);
        }
        Ok(writes)
    }
}

async fn write(
    number: usize,
    (first, pace): (Instant, Duration),
    Context { client, codec, load, timeline, writing }: Context,
    is_stopped: Arc<AtomicBool>,
) -> Result<Vec<Write>, String> {
    let mut random = Random::stream(0, "demo", number as u64);
    let mut ticks = interval_at(first.into(), pace);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut node = number;
    let mut writes: Vec<Write> = Vec::new();
    while !is_stopped.load(Ordering::Acquire) {
        ticks.tick().await;
        let sent = Instant::now();
        let _writing = writing.read().await;
        let call = load.lock().await.next_write(&mut random);
        let request = codec.request(call.method, &call.body)?;
        let key = format!("demo-{number}-{}", writes.len());
        let response = client.send(&request, Some(&key), &mut node).await?;
        timeline.acknowledged(sent);
        writes.push(Write { request, key, response: hash(&response.body) });
    }
    Ok(writes)
}

/// Sends every acknowledged write again under its idempotency key. Returns the number of lost
/// writes: those that the service executes again, or for which it returns another response.
///
/// # Errors
/// Returns a description if a write receives no response.
pub(super) async fn count_unknown(
    client: &HttpClient,
    writes: Vec<Vec<Write>>,
) -> Result<u64, String> {
    let mut tasks = JoinSet::new();
    for (mut node, writes) in writes.into_iter().enumerate() {
        let client = client.clone();
        tasks.spawn(async move {
            let mut unknown = 0;
            for Write { request, key, response } in &writes {
                let again = client.send(request, Some(key), &mut node).await?;
                unknown += u64::from(!again.is_repeated || hash(&again.body) != *response);
            }
            Ok::<u64, String>(unknown)
        });
    }
    let mut unknown = 0;
    while let Some(ended) = tasks.join_next().await {
        unknown += ended.map_err(|panic| panic.to_string())??;
    }
    Ok(unknown)
}

fn hash(bytes: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    bytes.hash(&mut hasher);
    hasher.finish()
}
