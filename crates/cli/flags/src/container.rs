//! The flags of `create`, `run` and `update` for containers, and their conversion to request bodies, as the docker CLI
//! does it.
//!
//! * [`CreateFlags`]: the flags of a new container, from which the whole request is built.
//! * [`UpdateFlags`]: the flags of an update, which change only what they name.
//! * [`ClientEnvironment`]: the variables and the directory of the client.
//! * [`EnvironmentFlags`]: the flags for environment variables, which `exec` has too.
//!
//! It never connects to a daemon and reads no environment variables by itself. It opens only files that flags name.

mod bind;
mod client_environment;
mod create;
mod device;
mod health;
mod isolation;
mod limits;
mod network;
mod port;
mod process;
mod storage;
mod text;
mod update;

pub use client_environment::ClientEnvironment;
pub use create::CreateFlags;
pub use process::EnvironmentFlags;
pub use update::UpdateFlags;
