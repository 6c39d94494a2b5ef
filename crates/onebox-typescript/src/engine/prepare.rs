//! Runs the steps `read`, `prepare` and `finish` of a method with a `prepared` field.
//!
//! Invariant: the output of `prepare` replaces the value of the caller, which no step receives.

use std::rc::Rc;

use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::{Entropy, Reader, Signer};

use super::host::Scope;
use super::operation::Entry;
use super::session::Session;
use crate::message::shape::ShapeRef;
use crate::message::{Message, Value};
use crate::schema::method::Method;

const HAS_FIELD: &str = "only a method with a prepared field has the steps";

impl Session {
    pub(crate) fn read_input(
        self: &Rc<Self>,
        method: &Method,
        request: &[u8],
        reader: &Reader<'_>,
    ) -> Result<Vec<u8>, Stopped> {
        let Some(shape) = self.input_shape(method)? else { return Ok(Vec::new()) };
        let values = [self.decode(&method.request, request)?, self.machine().undefined()];
        self.encode(&shape, &self.run_step(method, "read", &values, &mut Scope::Query(reader))?)
    }

    pub(crate) fn prepare_request(
        self: &Rc<Self>,
        method: &Method,
        mut request: Message,
        input: &[u8],
        entropy: &mut Entropy,
        signer: &Signer,
    ) -> Result<Vec<u8>, Stopped> {
        let field = method.prepared.as_ref().expect(HAS_FIELD);
        request[field.position] = Value::Absent;
        let input = self
            .input_shape(method)?
            .map_or(Ok(self.machine().undefined()), |shape| self.decode(&shape, input))?;
        let values = [self.decode(&method.request, &method.request.encode(&request))?, input];
        let output =
            self.run_step(method, "prepare", &values, &mut Scope::Prepare(signer, entropy))?;
        request[field.position] = Value::Message(self.message(&field.output, &output)?);
        Ok(method.request.encode(&request))
    }

    pub(crate) fn finish_response(
        self: &Rc<Self>,
        method: &Method,
        request: &[Value],
        response: &[u8],
        signer: &Signer,
    ) -> Result<Vec<u8>, Stopped> {
        let field = method.prepared.as_ref().expect(HAS_FIELD);
        let output = field.output.encode(request[field.position].fields());
        let output = self.decode(&field.output, &output)?;
        let values = [self.decode(&method.response, response)?, output];
        let finished = self.run_step(method, "finish", &values, &mut Scope::Finish(signer))?;
        self.encode(&method.response, &finished)
    }

    fn input_shape(self: &Rc<Self>, method: &Method) -> Result<Option<ShapeRef>, Stopped> {
        let none = [self.machine().undefined(), self.machine().undefined()];
        let name = self.run_step(method, "input", &none, &mut Scope::TopLevel)?;
        self.optional(&name, Self::shape)
    }

    fn run_step<'m>(
        self: &'m Rc<Self>,
        method: &Method,
        step: &str,
        [first, second]: &[Js<'m>; 2],
        scope: &mut Scope<'_, '_>,
    ) -> Result<Js<'m>, Stopped> {
        let method = self.machine().string(&method.request_name)?;
        let step = self.machine().string(step)?;
        self.enter(Entry::PreparedStep, [&method, &step, first, second], scope)
    }
}
