//! The methods and refusals of all versions that a process has loaded.
//!
//! Invariant: a method keeps its position, because requests under way refer to it. Only the methods
//! of the published version have routes.

use onebox_service::{MethodInfo, RefusalInfo, Schema};

use crate::schema::LoadedSchema;
use crate::schema::method::Method;

pub(super) struct Api {
    pub(super) schema: Schema,
    pub(super) published: &'static LoadedSchema,
    /// The schema that converts the messages of each method, and the method's position there.
    methods: Vec<Origin>,
    refusals: Vec<Origin>,
}

type Origin = (&'static LoadedSchema, usize);

impl Api {
    pub(super) fn first(published: &'static LoadedSchema) -> &'static Api {
        Api::new((Vec::new(), Vec::new()), published, published)
    }

    /// Adds the methods of `loaded`. Those of `published` have precedence.
    pub(super) fn with(
        &'static self,
        loaded: &'static LoadedSchema,
        published: &'static LoadedSchema,
    ) -> &'static Api {
        if std::ptr::eq(self.published, published) && std::ptr::eq(loaded, published) {
            return self;
        }
        Api::new((self.methods.clone(), self.refusals.clone()), loaded, published)
    }

    fn new(
        (mut methods, mut refusals): (Vec<Origin>, Vec<Origin>),
        loaded: &'static LoadedSchema,
        published: &'static LoadedSchema,
    ) -> &'static Api {
        for schema in [loaded, published] {
            merge(&mut methods, (schema, schema.methods.len()), |it| method_info(it).name);
            merge(&mut refusals, (schema, schema.refusals.len()), |it| refusal_info(it).name);
        }
        let info = |origin: &Origin| match method_info(origin).clone() {
            info if std::ptr::eq(origin.0, published) => info,
            // Timers and messages find a renamed method by its request.
            info if published.info.methods.iter().any(|it| it.request == info.request) => {
                MethodInfo { routes: &[], request: "", ..info }
            }
            info => MethodInfo { routes: &[], ..info },
        };
        let schema = Schema {
            methods: Vec::from_iter(methods.iter().map(info)).leak(),
            refusals: Vec::from_iter(refusals.iter().map(refusal_info).cloned()).leak(),
            ..published.info
        };
        Box::leak(Box::new(Api { schema, published, methods, refusals }))
    }

    pub(super) fn method(&self, position: usize) -> (&'static LoadedSchema, &'static Method) {
        let (schema, position) = self.methods[position];
        (schema, &schema.methods[position])
    }

    pub(super) fn schema_of_refusal(&self, name: &str) -> Option<&'static LoadedSchema> {
        self.refusals.iter().find(|origin| refusal_info(origin).name == name).map(|it| it.0)
    }
}

fn merge(all: &mut Vec<Origin>, (schema, count): Origin, name: impl Fn(&Origin) -> &'static str) {
    for new in (0..count).map(|position| (schema, position)) {
        match all.iter_mut().find(|known| name(known) == name(&new)) {
            Some(known) => *known = new,
            None => all.push(new),
        }
    }
}

fn method_info(&(schema, position): &Origin) -> &'static MethodInfo {
    &schema.info.methods[position]
}

fn refusal_info(&(schema, position): &Origin) -> &'static RefusalInfo {
    &schema.info.refusals[position]
}
