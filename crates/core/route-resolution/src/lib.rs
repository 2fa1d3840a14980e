//! Resolves the references of routes to option sets and to the middlewares of other services.
//!
//! * [`Resolution`] has the meaning of the references of one service, or why they are [`Unresolved`].
//! * [`routes`] returns the resulting routes on managers, and [`assigned_routes`] the same ones on nodes.
//! * [`dependents`] finds the services that a change of definitions concerns.
//! * [`check_replacement`] refuses a change that would replace a restriction by a middleware of another stack.
//!
//! A reference that cannot be resolved stays in its route, which the proxy then closes. The crate does no I/O.

mod dependents;
mod lookup;
mod replacement;
mod resolution;

pub use dependents::{changed_definitions, dependents};
pub use lookup::Unresolved;
pub use replacement::{Replacement, check_replacement};
pub use resolution::{Resolution, assigned_routes, routes};
