//! Stands in for a service to which a module was pushed, in specs and benchmarks of the module.

use std::ops::RangeInclusive;
use std::sync::Arc;

use crate::function::{self, Program};
use crate::{MethodId, Outcome, Reader, Service, Tx};

/// A service in which a program implements its exported methods, without rows of a registry.
pub struct WithFunction {
    service: Arc<dyn Service>,
    program: Arc<dyn Program>,
    methods: Vec<MethodId>,
}

impl WithFunction {
    /// Combines a service with a program.
    ///
    /// # Errors
    /// The program does not fit the schema.
    pub fn new(service: Arc<dyn Service>, program: Arc<dyn Program>) -> Result<Self, String> {
        let methods = function::methods_of(service.schema(), &*program)?;
        Ok(WithFunction { service, program, methods })
    }

    /// Returns the methods that the program implements.
    pub fn methods(&self) -> &[MethodId] {
        &self.methods
    }
}

impl Service for WithFunction {
    fn versions(&self) -> RangeInclusive<u32> {
        self.service.versions()
    }
    fn execute(&self, method: MethodId, tx: &mut Tx<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let response = match self.methods.contains(&method) {
            true => function::run_feature(&*self.program, (self.schema(), method), tx, request)?,
            false => None,
        };
        response.map_or_else(|| self.service.execute(method, tx, request), Ok)
    }
    fn query(&self, method: MethodId, reader: &Reader<'_>, request: &[u8]) -> Outcome<Vec<u8>> {
        let response = match self.methods.contains(&method) {
            true => function::run_query(&*self.program, (self.schema(), method), reader, request)?,
            false => None,
        };
        response.map_or_else(|| self.service.query(method, reader, request), Ok)
    }
    crate::forward_to_service!();
}
