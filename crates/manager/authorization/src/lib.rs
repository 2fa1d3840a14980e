//! Authorization of the users of the Engine API.
//!
//! * [`authorize`]: decides whether a user may perform an [`Operation`].
//! * [`build_stack`], [`authorize_build`]: decide the same for builds, which may run on a worker.
//! * [`Principal`]: a client that has authenticated with a certificate.
//! * [`Denied`]: the reason for a refusal.
//!
//! The decision is pure, and is made on objects as they will be stored, after all names have been resolved. It
//! destructures them without `..`, so that a new field does not compile until it has been classified.

mod aliases;
mod build;
mod change;
mod container;
mod grants;
mod log_driver;
mod middlewares;
mod network;
mod placeholders;
mod ports;
mod project_archive;
mod registries;
mod routes;
mod scope;
mod service;
mod volumes;

use model::{Task, User, UserRole};
use store::{Change, Object, View};

pub use crate::build::{authorize_build, authorize_tag, build_stack, may_tag};
use crate::scope::Scope;

/// A client that has authenticated with a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Principal {
    pub name: String,
    /// The SHA-256 digest of the certificate.
    pub certificate_digest: Vec<u8>,
}

impl Principal {
    /// Returns the user who has this name and this certificate.
    pub fn find<'a>(&self, view: &'a View) -> Result<&'a User, Denied> {
        let user = view.cluster().and_then(|cluster| cluster.users.get(&self.name));
        let user = user.ok_or(Denied::UnknownUser)?;
        user.has_certificate(&self.certificate_digest).then_some(user).ok_or(Denied::ReplacedCertificate)
    }
}

/// An operation beyond reading, with its resolved object.
#[derive(Debug, Clone, Copy)]
pub enum Operation<'a> {
    /// Proposes a change of the cluster state.
    Write(&'a Change),
    /// Prepares a change of an existing object, whose validation could tell something about it.
    Edit(&'a Object),
    /// Runs a process in the container of a task, copies its files, or connects to it.
    Access(&'a Task),
    /// Uploads or lists the project archives of the stack with this name, or backs it up.
    AccessStack(&'a str),
    /// Anything that gives access to a node, in words that follow "it".
    Administer(&'a str),
}

/// The reason why an operation is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    #[error("this manager does not know the user")]
    UnknownUser,
    #[error("this certificate was replaced: use the latest one from `drover user renew` or `user create`")]
    ReplacedCertificate,
    #[error("the role view does not allow changes")]
    ReadOnly,
    #[error("the role deploy does not allow this request: it {0}")]
    OutOfScope(String),
}

/// Decides whether a user may perform an operation in this state of the cluster.
pub fn authorize(view: &View, user: &User, operation: Operation<'_>) -> Result<(), Denied> {
    match user.role {
        UserRole::Admin => return Ok(()),
        UserRole::View => return Err(Denied::ReadOnly),
        UserRole::Deploy => {}
    }
    let scope = Scope { view, user };
    match operation {
        Operation::Write(change) => change::check(scope, change),
        Operation::Edit(object) => change::check_owner(scope, object),
        Operation::Access(task) => service::check_access(scope, task),
        Operation::AccessStack(stack) => project_archive::check_stack(scope, stack),
        Operation::Administer(description) => refuse(description),
    }
}

fn refuse(reason: impl Into<String>) -> Result<(), Denied> {
    Err(Denied::OutOfScope(reason.into()))
}
