//! `spec --against URL`: runs the specs on another implementation of the service, over HTTP/JSON
//! (`onebox.spec.v1`).

use std::time::Duration;

use http::{Method, Request, Uri, header};
use http_body_util::{BodyExt, Full, Limited};
use onebox_node::erased;
use onebox_node::outgoing_http::{HttpClient, new_client, root_cause};
use onebox_service::Spec;
use onebox_spec::wire::v1::AboutResponse;
use onebox_spec::wire::{Codec, Encoding};
use onebox_spec::{Catalogue, Mode, SpecFailure, SpecResult};

/// The time limit of a request.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(30);
/// The maximum size of a response.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// Runs specs on the implementation at `url`, one after the other. A spec fails if its response is
/// wrong or missing.
///
/// # Errors
/// Returns a description if the first request fails, or if the implementation is of another
/// service.
pub(crate) fn run(
    catalogue: &Catalogue,
    specs: &[Spec],
    url: &str,
) -> Result<Vec<SpecResult>, String> {
    let runtime = crate::process::runtime()?;
    erased::block_on(&runtime, run_all(catalogue, specs, url.trim_end_matches('/')))
}

async fn run_all(
    catalogue: &Catalogue,
    specs: &[Spec],
    url: &str,
) -> Result<Vec<SpecResult>, String> {
    let remote = Remote { client: new_client(), url };
    let codec = Codec::new(catalogue);
    let about = remote.send(Method::GET, "/onebox/v1/specs", Vec::new()).await?;
    let about: AboutResponse = codec
        .read(Encoding::Json, "AboutResponse", &about)
        .map_err(|error| format!("the response of {url} is malformed: {error}"))?;
    if about.service != catalogue.schema.service {
        return Err(format!(
            "{url} implements the service {:?}, but the specs are for {}",
            about.service, catalogue.schema.service
        ));
    }
    let mut verdicts = Vec::with_capacity(specs.len());
    for spec in specs {
        let failed = |why: String| format!("cannot encode the spec \"{}\": {why}", spec.name);
        if !spec.rows.is_empty() || spec.seed.is_some() {
            return Err(failed("the protocol has no ROWS and no SEED; use GIVEN".to_owned()));
        }
        let body =
            codec.write(Encoding::Json, "RunRequest", &codec.request(spec)).map_err(failed)?;
        let response = remote.send(Method::POST, "/onebox/v1/specs:run", body).await;
        let response = response.and_then(|response| {
            codec
                .read(Encoding::Json, "RunResponse", &response)
                .map_err(|error| format!("the response is malformed: {error}"))
        });
        verdicts.push(match response {
            Ok(response) => codec.check_response(spec, &response),
            Err(why) => Err(Box::new(SpecFailure::new(Mode::Plain, why))),
        });
    }
    Ok(verdicts)
}

struct Remote<'u> {
    client: HttpClient,
    url: &'u str,
}

impl Remote<'_> {
    async fn send(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>, String> {
        let address = format!("{}{path}", self.url);
        let uri: Uri = address
            .parse()
            .map_err(|_| format!("{address} is not an address like http://127.0.0.1:8080{path}"))?;
        if uri.scheme_str() != Some("http") {
            return Err(format!("{address}: only http:// is supported"));
        }
        let request = Request::builder()
            .method(method)
            .uri(uri)
            .header(header::CONTENT_TYPE, "application/json");
        let request =
            request.body(Full::from(body)).map_err(|error| format!("{address}: {error}"))?;
        let response = async {
            let response =
                self.client.request(request).await.map_err(|error| {
                    format!("{address} cannot be reached: {}", root_cause(&error))
                })?;
            let status = response.status();
            let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
            let body = body
                .map_err(|error| format!("the response of {address} ended early: {error}"))?
                .to_bytes()
                .to_vec();
            if !status.is_success() {
                return Err(format!(
                    "{address} returned {status}: {}",
                    String::from_utf8_lossy(&body)
                ));
            }
            Ok(body)
        };
        let response = tokio::time::timeout(RESPONSE_TIME_MAX, response).await;
        response.map_err(|_| {
            format!("{address} did not respond within {} s", RESPONSE_TIME_MAX.as_secs())
        })?
    }
}
