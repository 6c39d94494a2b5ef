//! A payment provider for the shop: an HTTP server that moves no real money, and fails on purpose.
//!
//! Its records are in memory, and depend on no data of the shop. The shop's README lists the routes.

mod records;

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use onebox::Random;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::net::TcpListener;
use tokio::time::sleep;

pub use records::{Charge, NewCharge, Records, Status};

/// A card that never pays.
pub const DECLINED_CARD: &str = "declined";
/// A card that pays at once, but whose response waits for the reversal.
pub const SILENT_CARD: &str = "silent";
/// A card whose charge is delayed until after its reversal.
pub const LATE_CARD: &str = "late";

const HANG_FOR: Duration = Duration::from_secs(2);
/// The time after which the silent and the late card continue without a reversal.
const REVERSAL_WAIT_MAX: Duration = Duration::from_secs(30);
const POLL_EVERY: Duration = Duration::from_millis(100);

/// The shares of the calls that go wrong: half before their effect, and half after it.
#[derive(Debug, Clone, Copy, clap::Args)]
pub struct Faults {
    /// The share of the calls that get the status 500
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = 0..=100)]
    pub fail_percent: i64,
    /// The share of the calls that hang for two seconds
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = 0..=100)]
    pub hang_percent: i64,
}

/// Numbers of calls.
#[derive(Debug, Clone, Copy, Default)]
pub struct Calls {
    /// All valid calls.
    pub received: u64,
    /// Calls that can have no further effect.
    pub ended: u64,
    /// Calls that got the status 500.
    pub failed: u64,
    /// Calls that were delayed.
    pub hung: u64,
}

/// A running provider.
#[derive(Clone)]
pub struct Provider(Arc<Mutex<Shared>>);

struct Shared {
    faults: Faults,
    random: Random,
    calls: Calls,
    records: Records,
}

/// The time of a fault, relative to the effect of its call.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    Never,
    Before,
    After,
}

#[derive(Deserialize)]
struct NewReversal {
    reference: String,
}

impl Provider {
    /// Serves on other threads until the process ends. Returns the provider and its address.
    ///
    /// # Errors
    /// A description, if the address is not available.
    pub fn start(listen: SocketAddr, faults: Faults) -> Result<(Provider, SocketAddr), String> {
        let failed = |error| format!("cannot start the provider at {listen}: {error}");
        let runtime = tokio::runtime::Runtime::new().map_err(failed)?;
        let listener = runtime.block_on(TcpListener::bind(listen)).map_err(failed)?;
        let address = listener.local_addr().map_err(failed)?;
        let (random, (calls, records)) = (Random::stream(0, "provider", 0), Default::default());
        let provider = Provider(Arc::new(Mutex::new(Shared { faults, random, calls, records })));
        let routes = Router::new()
            .route("/v1/charges", post(charge).get(list))
            .route("/v1/reversals", post(reverse))
            .with_state(provider.clone());
        std::thread::spawn(move || runtime.block_on(async { axum::serve(listener, routes).await }));
        Ok((provider, address))
    }

    /// Returns the charges and the numbers of calls, as of one moment.
    pub fn statement(&self) -> (Vec<Charge>, Calls) {
        let shared = self.lock();
        (shared.records.charges(), shared.calls)
    }

    /// Runs the effect of a call with random faults. The call continues if its caller disconnects.
    async fn serve(self, effect: impl Future<Output = Response> + Send + 'static) -> Response {
        let (failure, hang) = self.lock().begin_call();
        let call = tokio::spawn(async move {
            if hang == Moment::Before {
                sleep(HANG_FOR).await;
            }
            let response = if failure == Moment::Before { None } else { Some(effect.await) };
            self.lock().calls.ended += 1;
            response.filter(|_| failure == Moment::Never)
        });
        let response = call.await.expect("no call panics");
        if hang == Moment::After {
            sleep(HANG_FOR).await;
        }
        response.unwrap_or_else(|| error(StatusCode::INTERNAL_SERVER_ERROR, "try again"))
    }

    async fn await_reversal(&self, reference: &str) {
        let deadline = Instant::now() + REVERSAL_WAIT_MAX;
        while !self.lock().records.is_reversed(reference) && Instant::now() < deadline {
            sleep(POLL_EVERY).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.0.lock().expect("no call panics")
    }
}

impl Shared {
    /// Returns the moments at which a new call fails and hangs.
    fn begin_call(&mut self) -> (Moment, Moment) {
        let mut draw = |percent| match (self.random.below(100) as i64) < percent {
            true => self.random.choose(&[Moment::Before, Moment::After]),
            false => Moment::Never,
        };
        let (failure, hang) = (draw(self.faults.fail_percent), draw(self.faults.hang_percent));
        self.calls.received += 1;
        self.calls.failed += u64::from(failure != Moment::Never);
        self.calls.hung += u64::from(hang != Moment::Never);
        (failure, hang)
    }
}

async fn charge(State(provider): State<Provider>, headers: HeaderMap, body: String) -> Response {
    let key = headers.get("idempotency-key").and_then(|key| key.to_str().ok());
    let Some(key) = key.map(str::to_owned) else {
        return error(StatusCode::BAD_REQUEST, "a charge needs the header Idempotency-Key");
    };
    match serde_json::from_str(&body) {
        Ok(request) => provider.clone().serve(charge_card(provider, key, request)).await,
        Err(problem) => error(StatusCode::BAD_REQUEST, &format!("invalid charge: {problem}")),
    }
}

async fn charge_card(provider: Provider, key: String, request: NewCharge) -> Response {
    if request.card == LATE_CARD {
        provider.await_reversal(&request.reference).await;
    }
    let Some(charge) = provider.lock().records.charge(&key, &request).cloned() else {
        return error(StatusCode::UNPROCESSABLE_ENTITY, "another charge has this reference");
    };
    if request.card == SILENT_CARD {
        provider.await_reversal(&request.reference).await;
    }
    // A restored shop can repeat a refunded charge, and must not confirm its order.
    match charge.status {
        Status::Paid => respond(StatusCode::OK, &charge),
        Status::Declined => error(StatusCode::PAYMENT_REQUIRED, "the card is declined"),
        Status::Refunded | Status::Blocked => {
            error(StatusCode::PAYMENT_REQUIRED, "the payment is reversed")
        }
    }
}

async fn reverse(State(provider): State<Provider>, body: String) -> Response {
    match serde_json::from_str(&body) {
        Ok(request) => provider.clone().serve(reverse_charge(provider, request)).await,
        Err(problem) => error(StatusCode::BAD_REQUEST, &format!("invalid reversal: {problem}")),
    }
}

async fn reverse_charge(provider: Provider, NewReversal { reference }: NewReversal) -> Response {
    provider.lock().records.reverse(&reference);
    respond(StatusCode::OK, &json!({ "reference": reference }))
}

async fn list(State(provider): State<Provider>) -> Response {
    respond(StatusCode::OK, &provider.statement().0)
}

fn error(status: StatusCode, text: &str) -> Response {
    respond(status, &json!({ "error": text }))
}

fn respond(status: StatusCode, body: &impl Serialize) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], json!(body).to_string()).into_response()
}
