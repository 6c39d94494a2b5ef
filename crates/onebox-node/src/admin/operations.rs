//! The operations that consist of commands to leaders. Each is written once: the node at a URL executes
//! it for its route. At any other address, and if that node lacks the route, the verb executes it.

mod api_keys;
mod cluster;
mod copies;
mod imports;
mod members;
mod outside_calls;
mod persons;
mod tenant_erasure;
mod work;

use onebox_admin::{Operation, TextFields};
use onebox_service::{Code, Outcome, Refusal, Schema};
use serde_json::{Value, json};

use super::client::{AdminClient, complete};
use super::error::refuse;
use super::url_client::UrlClient;
use super::{Address, OperationError};
use crate::settings::Settings;

/// The operations of each capability.
const ROUTES: &[&[Route]] = &[
    api_keys::ROUTES,
    cluster::ROUTES,
    copies::ROUTES,
    imports::ROUTES,
    members::ROUTES,
    outside_calls::ROUTES,
    persons::ROUTES,
    tenant_erasure::ROUTES,
    work::ROUTES,
];

/// Executes operations on a cluster.
pub struct Operator<'o> {
    /// The service.
    pub schema: &'o Schema,
    /// The settings of this process.
    pub settings: &'o Settings,
    /// Any node of the cluster.
    pub at: Address,
    /// The tenant, for the operations that have one.
    pub tenant: &'o str,
}

/// An operation that an [`Operator`] executes.
pub trait Execute: Operation {
    /// Checks the values of a request.
    ///
    /// # Errors
    /// Names the invalid field.
    fn check(_: &Self::Request) -> Result<(), String> {
        Ok(())
    }

    /// Sends the commands, and blocks until they are complete.
    ///
    /// # Errors
    /// A leader has refused a command, or has not responded.
    fn execute(
        operator: &Operator<'_>,
        request: Self::Request,
    ) -> Result<Self::Response, OperationError>;
}

/// An [`Execute`] without its types.
pub(crate) struct Route {
    name: &'static str,
    pub(crate) execute: fn(&Operator<'_>, &TextFields) -> Outcome<Value>,
}

impl<'o> Operator<'o> {
    /// Returns an operator without a tenant.
    #[must_use]
    pub fn new(schema: &'o Schema, settings: &'o Settings, at: Address) -> Operator<'o> {
        Operator { schema, settings, at, tenant: "" }
    }

    /// Returns an operator that uses another node.
    pub fn through(&self, at: Address) -> Operator<'o> {
        Operator { at, ..*self }
    }

    pub fn client_of(&self, partition: u32) -> AdminClient<'o> {
        AdminClient { settings: self.settings, schema: self.schema, partition }
    }

    /// Checks and executes a request.
    ///
    /// # Errors
    /// Those of [`Execute`].
    pub fn call<O: Execute>(
        &self,
        operation: O,
        request: O::Request,
    ) -> Result<O::Response, String> {
        Ok(self.try_call(operation, request)?)
    }

    /// Like [`Self::call`], with the kind of a failure.
    ///
    /// # Errors
    /// Those of [`Execute`].
    pub fn try_call<O: Execute>(
        &self,
        operation: O,
        request: O::Request,
    ) -> Result<O::Response, OperationError> {
        O::check(&request).or_else(|error| refuse(Code::InvalidArgument, error))?;
        let at_url = async {
            // The status also shows that the URL belongs to this service.
            let status = self.client().status_at_url(&self.at).await?;
            let Some(client) = status.and_then(|_| UrlClient::of(&self.at)) else {
                return Ok(None);
            };
            client.call(operation, self.tenant, &request).await.map_err(|it| it.at(&self.at))
        };
        complete(at_url)?.map_or_else(|| O::execute(self, request), Ok)
    }

    /// Returns the client of the first partition.
    pub fn client(&self) -> AdminClient<'_> {
        self.client_of(0)
    }
}

impl Route {
    const fn of<O: Execute>(_: O) -> Route {
        Route { name: O::NAME, execute: execute::<O> }
    }

    pub(crate) fn find(name: &str) -> Option<&'static Route> {
        ROUTES.iter().copied().flatten().find(|route| route.name == name)
    }
}

fn execute<O: Execute>(operator: &Operator<'_>, fields: &TextFields) -> Outcome<Value> {
    let request = onebox_admin::from_text::<O>(fields).and_then(|it| O::check(&it).map(|()| it));
    let request = request.map_err(|error| Refusal::platform(Code::InvalidArgument, error))?;
    Err(match O::execute(operator, request) {
        Ok(response) => return Ok(json!(response)),
        Err(error) if O::DECLARATION.has_one_error_code() => {
            Refusal::platform(Code::FailedPrecondition, error)
        }
        Err(error) if O::DECLARATION.is_command() => error.into_refusal(),
        Err(error) => error.of_read().into_refusal(),
    })
}
