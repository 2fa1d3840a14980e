//! The origins from which the routes of a service take Traefik's middlewares.

use std::collections::BTreeMap;

use crate::ServiceSpec;

/// The origin of the definition for each name that the routes of a service use, also through chains.
pub type MiddlewareBindings = BTreeMap<MiddlewareUse, MiddlewareOrigin>;

/// A stack, or a service without one. It has no id, so that it can be removed and deployed again.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, derive_more::Display)]
pub enum MiddlewareOrigin {
    #[display("stack {}", _0.escape_debug())]
    Stack(String),
    #[display("service {_0}")]
    Service(String),
}

/// The name of a middleware in a router or a chain.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MiddlewareUse {
    /// The origin of the service with the router.
    pub referrer: MiddlewareOrigin,
    pub name: String,
}

impl MiddlewareOrigin {
    pub fn of(spec: &ServiceSpec) -> Self {
        spec.stack().map_or_else(|| Self::Service(spec.name.clone()), |stack| Self::Stack(stack.to_owned()))
    }

    pub fn name(&self) -> &str {
        let (Self::Stack(name) | Self::Service(name)) = self;
        name
    }
}
