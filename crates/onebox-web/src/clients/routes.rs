//! The routes of a method as the generated clients and the OpenAPI document need them.

use onebox_contract::routes::{
    Binding, DIRECT_PREFIX, FIELD_PATH_DEPTH_MAX, Segment, Template, field_path, has_text_form,
    nested_message,
};
use onebox_service::{MethodInfo, Route};
use onebox_spec::Catalogue;
use prost_reflect::{FieldDescriptor, MessageDescriptor};
use serde_json::{Value, json};

/// The nested fields that the search for query parameters visits. Types can contain each other.
const NESTED_FIELDS_MAX: usize = 256;

/// The fields that lead from a request to a value.
pub(super) type FieldPath = Vec<FieldDescriptor>;

pub(super) struct ClientRoute {
    pub(super) declared: &'static Route,
    pub(super) binding: Binding,
    pub(super) template: Template<'static>,
    /// The field of each variable of the template.
    pub(super) variables: Vec<FieldPath>,
    /// The fields that query parameters can set.
    pub(super) query: Vec<FieldPath>,
    /// The JSON names of the fields of the types `Value` and `ListValue`.
    untyped: Vec<String>,
}

impl ClientRoute {
    pub(super) fn all(catalogue: &Catalogue, method: &'static MethodInfo) -> Vec<ClientRoute> {
        let request = catalogue.message(method.request);
        Vec::from_iter(method.routes.iter().enumerate().map(|(position, declared)| {
            let binding =
                Binding::at(catalogue.pool(), catalogue.schema.service, method.name, position);
            let template = Template::parse(declared.path).expect("the build has checked the path");
            let variables = template.variables.iter().map(|it| field_path(&request, it.field));
            let variables = Vec::from_iter(variables.flatten());
            let mut query = match &binding.body_field {
                None if declared.body => Vec::new(),
                body => text_fields(&request, body.as_ref()),
            };
            query.retain(|path| !variables.contains(path));
            let untyped = request.fields().filter(is_untyped);
            let untyped = untyped.map(|it| it.json_name().to_owned()).collect();
            ClientRoute { declared, binding, template, variables, query, untyped }
        }))
    }

    /// Returns true if the path contains this field of the request, or a part of it.
    pub(super) fn needs(&self, field: &str) -> bool {
        self.variables.iter().any(|path| path[0].name() == field)
    }

    /// Returns true if the body has all fields that are not in the path.
    pub(super) fn has_whole_body(&self) -> bool {
        self.declared.body && self.binding.body_field.is_none()
    }

    /// `typescript/routes.js` describes the members.
    fn row(&self) -> Value {
        let mut fixed = self.template.fixed_parts().into_iter();
        let mut path = vec![json!(fixed.next())];
        for (variable, fields) in self.template.variables.iter().zip(&self.variables) {
            let pattern = Segment::join(self.template.pattern(variable));
            path.push(json!({ "field": json_names(fields), "pattern": pattern }));
            path.extend(fixed.next().filter(|text| !text.is_empty()).map(Value::from));
        }
        let mut row = json!({ "verb": self.declared.verb.name(), "path": path });
        if self.declared.body {
            row["body"] = json!(self.binding.body_field.as_ref().map_or("*", |it| it.json_name()));
        }
        if let Some(field) = &self.binding.response_field {
            row["response"] = json!(field.json_name());
        }
        let nested = self.query.iter().filter(|path| path.len() > 1);
        let nested = Vec::from_iter(nested.map(|path| json_names(path).join(".")));
        if !nested.is_empty() {
            row["nested"] = json!(nested);
        }
        if !self.untyped.is_empty() {
            row["untyped"] = json!(self.untyped);
        }
        row
    }
}

fn is_untyped(field: &FieldDescriptor) -> bool {
    let names = ["google.protobuf.Value", "google.protobuf.ListValue"];
    field.kind().as_message().is_some_and(|it| names.contains(&it.full_name()))
}

/// Returns the routes of a method as a literal of both JavaScript and Python.
pub(super) fn literal(routes: &[ClientRoute]) -> String {
    Value::from_iter(routes.iter().map(ClientRoute::row)).to_string()
}

/// Returns the path that the name of a method completes.
pub(super) fn direct_prefix(service: &str) -> String {
    format!("{DIRECT_PREFIX}{service}/")
}

pub(super) fn json_names(path: &[FieldDescriptor]) -> Vec<&str> {
    path.iter().map(FieldDescriptor::json_name).collect()
}

/// Returns the fields outside of `body` whose values are texts, the least nested first.
fn text_fields(request: &MessageDescriptor, body: Option<&FieldDescriptor>) -> Vec<FieldPath> {
    let mut all = Vec::from_iter(request.fields().filter(|it| Some(it) != body).map(|it| vec![it]));
    let count_max = all.len() + NESTED_FIELDS_MAX;
    let mut next = 0;
    while let Some(path) = all.get(next).filter(|it| it.len() < FIELD_PATH_DEPTH_MAX).cloned() {
        let is_new = |inner: &MessageDescriptor| path.iter().all(|it| it.parent_message() != inner);
        if let Some(inner) = path.last().and_then(nested_message).filter(is_new) {
            all.extend(inner.fields().map(|field| [&path[..], &[field]].concat()));
            all.truncate(count_max);
        }
        next += 1;
    }
    all.retain(|path| path.last().is_some_and(has_text_form));
    all
}
