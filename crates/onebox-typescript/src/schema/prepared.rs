//! The field of a request that the step `prepare` computes.

use onebox_schema::options;
use onebox_service::prepare::PreparedField;
use prost_reflect::{FieldDescriptor, MessageDescriptor};

use crate::message::Value;
use crate::message::shape::{ShapeRef, Shapes};

pub(crate) struct Prepared {
    request: ShapeRef,
    pub(crate) position: usize,
    pub(crate) output: ShapeRef,
}

pub(crate) fn field_of(request: &MessageDescriptor) -> Option<FieldDescriptor> {
    request.fields().find(|it| options::field(it).prepared)
}

impl Prepared {
    pub(super) fn of(request: &MessageDescriptor, shapes: &mut Shapes) -> Option<Prepared> {
        let field = field_of(request)?;
        let request = shapes.of(request);
        let position = request.fields.iter().position(|it| it.number == field.number())?;
        Some(Prepared { request, position, output: shapes.of(field.kind().as_message()?) })
    }
}

impl PreparedField for Prepared {
    fn remove_output(&self, request: &[u8]) -> Option<Vec<u8>> {
        let mut request = self.request.decode(request).ok()?;
        let output = std::mem::take(&mut request[self.position]);
        (output != Value::Absent).then(|| self.request.encode(&request))
    }
}
