//! The options of a schema that concern its routes: its dialect, and the fields of its logins.

use http::{HeaderName, HeaderValue, StatusCode};
use onebox_contract::dialect::{Dialect, header_fields, success_status};
use onebox_contract::logins::{MarkedField, has_logins, paths_with};
use onebox_service::{MethodId, Schema};
use prost_reflect::{DescriptorPool, FieldDescriptor, MessageDescriptor, MethodDescriptor};

/// The headers that clients, proxies and tracers set anew for each attempt, without a leading `x-`.
const ATTEMPT_HEADERS: &str = "amz-cf-id amz-date amzn-trace-id appgw-trace-id azure-ref b3 baggage \
    cf-connecting-ip cf-ray client-request-id cloud-trace-context correlation-id date fly-request-id \
    forwarded forwarded-for real-ip request-id request-start retry-attempt retry-count sentry-trace \
    span-id trace-id traceparent tracestate true-client-ip uber-trace-id via";
/// The beginnings of further such headers.
const ATTEMPT_PREFIXES: [&str; 2] = ["b3-", "datadog-"];

#[derive(Default)]
pub(crate) struct Conventions {
    pub(crate) dialect: Dialect,
    /// By the id of a method. `None` if only an earlier version of the service has it.
    methods: Vec<Option<MethodConventions>>,
    /// A method has a field with `login_account`.
    pub(crate) has_accounts: bool,
    /// A method has a field with `login_token`.
    pub(crate) has_logins: bool,
    /// The headers of requests on which responses depend.
    pub(super) vary: Option<HeaderValue>,
}

pub(crate) struct MethodConventions {
    pub(crate) request: MessageDescriptor,
    pub(crate) response: MessageDescriptor,
    pub(crate) status: StatusCode,
    pub(crate) request_headers: Vec<(FieldDescriptor, HeaderName)>,
    pub(crate) response_headers: Vec<(FieldDescriptor, HeaderName)>,
    pub(crate) token: Option<MarkedField>,
    pub(crate) account: Option<MarkedField>,
    pub(crate) has_secrets: bool,
    /// The numbers of the request's fields whose header describes an attempt, and not the request.
    pub(crate) attempt_fields: Vec<u32>,
}

impl Conventions {
    pub(crate) fn new(schema: &Schema) -> Conventions {
        let pool = DescriptorPool::decode(schema.descriptors).unwrap_or_default();
        let Some(service) = pool.get_service_by_name(schema.service) else {
            return Conventions::default();
        };
        let declared = |name| service.methods().find(|method| method.name() == name);
        let methods = schema.methods.iter().map(|it| declared(it.name).map(MethodConventions::of));
        let methods = Vec::from_iter(methods);
        let has_accounts = methods.iter().flatten().any(|it| it.account.is_some());
        let mut conventions = Conventions {
            dialect: Dialect::of(&service),
            methods,
            has_accounts,
            has_logins: has_logins(&service),
            vary: None,
        };
        conventions.vary = conventions.varying_headers();
        conventions
    }

    fn varying_headers(&self) -> Option<HeaderValue> {
        let methods = || self.methods.iter().flatten();
        let mut names =
            Vec::from_iter(methods().flat_map(|it| &it.request_headers).map(|it| it.1.as_str()));
        let has_own_form = |it: &MethodConventions| !it.response_headers.is_empty();
        if self.dialect != Dialect::default() || methods().any(has_own_form) {
            names.push("accept");
        }
        names.extend((!self.dialect.login_cookie.is_empty()).then_some("cookie"));
        names.extend(["authorization", "onebox-tenant"]);
        names.sort_unstable();
        names.dedup();
        HeaderValue::try_from(names.join(", ")).ok()
    }

    pub(crate) fn of(&self, method: MethodId) -> Option<&MethodConventions> {
        self.methods.get(usize::from(method.0))?.as_ref()
    }

    /// Returns true if a method has the token or the account of a login.
    pub(crate) fn concerns_logins(&self, method: MethodId) -> bool {
        self.of(method).is_some_and(|it| it.token.is_some() || it.account.is_some())
    }

    /// Returns the headers that carry fields of responses.
    pub(crate) fn response_headers(&self) -> impl Iterator<Item = HeaderName> {
        self.methods.iter().flatten().flat_map(|it| &it.response_headers).map(|it| it.1.clone())
    }
}

impl MethodConventions {
    fn of(method: MethodDescriptor) -> MethodConventions {
        let (request, response) = (method.input(), method.output());
        let headers = |message| {
            let fields = header_fields(message).into_iter();
            fields.filter_map(|(field, name)| Some((field, name.parse().ok()?))).collect()
        };
        let status = success_status(&method).and_then(|it| StatusCode::from_u16(it).ok());
        let of_attempt = header_fields(&request).into_iter().filter(|(_, name)| {
            let name = name.to_ascii_lowercase();
            let name = name.strip_prefix("x-").unwrap_or(&name);
            ATTEMPT_HEADERS.split(' ').any(|it| it == name)
                || ATTEMPT_PREFIXES.iter().any(|it| name.starts_with(it))
        });
        MethodConventions {
            attempt_fields: of_attempt.map(|(field, _)| field.number()).collect(),
            has_secrets: !paths_with(&request, "secret").is_empty(),
            status: status.unwrap_or(StatusCode::OK),
            request_headers: headers(&request),
            response_headers: headers(&response),
            token: MarkedField::token(&response),
            account: MarkedField::account(&request),
            request,
            response,
        }
    }
}
