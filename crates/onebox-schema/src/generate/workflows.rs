//! Generates the features that start workflows, and the queries of the option `get_run`.

use crate::model::workflows::RunFields;
use crate::model::{Method, Model, names};

pub(crate) fn text(model: &Model) -> String {
    let texts = |method| [workflow_text(model, method), get_run_text(model, method)];
    model.methods.iter().flat_map(texts).flatten().collect()
}

/// Generates `Service::query_of_runs`, if a method has the option `get_run`.
pub(super) fn query_of_runs_text(model: &Model) -> String {
    let mut arms = String::new();
    for (query, method) in model.methods.iter().enumerate() {
        let name = crate::options::method(&method.descriptor).get_run;
        if let Some(workflow) = model.methods.iter().position(|it| it.descriptor.name() == name) {
            arms += &format!("{workflow} | {query} => Some(onebox_private::MethodId({query})),\n");
        }
    }
    if arms.is_empty() {
        return arms;
    }
    format!(
        "fn query_of_runs(&self, method: onebox_private::MethodId) -> \
         Option<onebox_private::MethodId> {{\nmatch method.0 {{\n{arms}_ => None,\n}}\n}}\n"
    )
}

fn workflow_text(model: &Model, method: &Method) -> Option<String> {
    let response = method.is_workflow().then(|| method.descriptor.output())?;
    let RunFields { output, numbers } = RunFields::of(&response)?;
    Some(format!(
        "impl onebox_private::workflow::WorkflowMethod for {name} {{\n\
         type Output = {output};\nconst FIELDS: [u32; 5] = {numbers:?};\n}}\n\
         impl onebox_private::Feature for {name} {{\n\
         fn run(tx: &mut onebox_private::Tx<'_>, request: Self::Request) -> \
         onebox_private::Outcome<Self::Response> {{\n\
         onebox_private::workflow::start::<Self>(tx, &request)\n}}\n\
         fn specs() -> ::std::vec::Vec<onebox_private::Spec> {{ \
         <Self as onebox_private::workflow::Workflow>::specs() }}\n}}\n",
        name = model.rust_path(method.descriptor.full_name()),
        output = model.rust_path(output.full_name()),
    ))
}

fn get_run_text(model: &Model, method: &Method) -> Option<String> {
    let workflow = crate::options::method(&method.descriptor).get_run;
    let field = method.descriptor.input().fields().next().filter(|_| !workflow.is_empty())?;
    let workflow = model.rust_path(&format!("{}.{workflow}", model.service.full_name()));
    Some(format!(
        "impl onebox_private::Query for {name} {{\n\
         fn run(reader: &onebox_private::Reader<'_>, request: Self::Request) -> \
         onebox_private::Outcome<Self::Response> {{\n\
         onebox_private::workflow::get_run::<{workflow}>(reader, request.{field})\n}}\n\
         fn specs() -> ::std::vec::Vec<onebox_private::Spec> {{ ::std::vec::Vec::new() }}\n}}\n",
        name = model.rust_path(method.descriptor.full_name()),
        field = names::field(field.name()),
    ))
}
