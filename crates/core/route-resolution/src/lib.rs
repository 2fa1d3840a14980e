//! Resolves the references of routes to option sets and to the middlewares of other services.
//!
//! * [`Resolution`] has the meaning of the references of one service, or why they are [`Unresolved`].
//! * [`routes`] returns the resulting routes on managers, and [`assigned_routes`] the same ones on nodes.
//! * [`dependents`] finds the services that a change of definitions concerns.
//! * [`bind`] and the stage [`plan`] store the origin of each middleware that a service uses. Its routes then take the
//!   middleware from that origin or are closed.
//! * [`Exposure`] lists the entry points of a service with their restrictions, and compares them.
//! * [`label_format`] and [`shares_middlewares`] return what is stored with the labels of a spec.
//! * [`auth_problem`] says why an authentication service cannot answer.
//! * [`preview()`] warns about the effects of a write.
//!
//! A reference that cannot be resolved stays in its route, which the proxy then closes. The crate does no I/O.

mod admission;
mod auth_server;
mod binding;
mod dependents;
mod exposure;
mod lookup;
mod members;
mod preview;
mod resolution;
mod scope;
mod stage;

pub use admission::{accepts_traefik_labels, label_format, shares_middlewares, with_format};
pub use auth_server::{auth_problem, has_running_task};
pub use binding::bind;
pub use dependents::{changed_definitions, dependents, dependents_of_bound_sets};
pub use exposure::{
    Address, ChangeSet, Comparison, EntryPoint, Exposure, MissingRestriction, ReroutedUrl,
    UnrestrictedEntryPoint, missing_in_share, restriction_name,
};
pub use lookup::Unresolved;
pub use preview::preview;
pub use resolution::{Resolution, assigned_routes, routes};
pub use stage::plan;
