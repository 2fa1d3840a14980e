//! Checks out git repositories for builds, with the `git` of the host.
//!
//! A [`Source`] is a URL in Docker's notation. [`checkout`] fetches it into a new directory with the given [`RemoteAccess`],
//! and with nothing else: git sees no environment, configuration or credentials of the daemon's user.
//!
//! Nothing is cached, so that a branch means its current commit, and each build needs its own permission.

mod access;
mod checkout;
mod command;
mod error;
mod source;

pub use access::{RemoteAccess, token_authorization};
pub use checkout::{Checkout, checkout};
pub use error::{Error, OptionError};
pub use source::{Source, is_repository};
