//! The body of `GET /`, which lists all routes and gRPC services.

use onebox_service::Schema;
use serde::Serialize;

use crate::backend::page::Page;
use crate::backend::spec_runner::SERVICE;
use crate::request::targets::platform_routes;

/// The body of `GET /`: all routes and gRPC services.
pub(crate) fn index(schema: &Schema, specs: bool, pages: &[Page]) -> Vec<u8> {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Index {
        service: &'static str,
        methods: Vec<Method>,
        platform: Vec<String>,
        grpc: Vec<&'static str>,
    }
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Method {
        name: &'static str,
        read_only: bool,
        routes: Vec<String>,
        grpc: String,
    }
    let methods = schema.methods.iter().map(|method| Method {
        name: method.name,
        read_only: method.read_only,
        routes: method
            .routes
            .iter()
            .map(|route| format!("{} {}", route.verb.name(), route.path))
            .collect(),
        grpc: format!("/{}/{}", schema.service, method.name),
    });
    let index = Index {
        service: schema.service,
        methods: methods.collect(),
        platform: platform_routes(specs)
            .map(|(verb, path, _)| format!("{} {path}", verb.name()))
            .chain(pages.iter().map(|page| format!("GET {}", page.path)))
            .collect(),
        grpc: [
            "grpc.health.v1.Health",
            "grpc.reflection.v1.ServerReflection",
            "grpc.reflection.v1alpha.ServerReflection",
            "onebox.v1.Events",
        ]
        .into_iter()
        .chain(specs.then_some(SERVICE))
        .collect(),
    };
    let mut bytes = serde_json::to_vec_pretty(&index).expect("strings convert to JSON");
    bytes.push(b'\n');
    bytes
}
