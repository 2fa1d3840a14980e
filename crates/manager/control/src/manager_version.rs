//! Keeps nodes that cannot read the log of the cluster from becoming managers.

use model::FormatVersion;
use store::View;

use crate::{Error, ErrorKind};

/// Refuses a new manager that supports an older format version than the cluster has used. `node` is its name in the
/// message, and `supported` is `None` if it has not reported its version.
pub(crate) fn check(view: &View, node: &str, supported: Option<FormatVersion>) -> Result<(), Error> {
    let required = view.format_version();
    let problem = match supported {
        _ if supported.unwrap_or_default() >= required => return Ok(()),
        Some(version) => format!("supports up to {version}: upgrade Drover on it"),
        None => "has not reported its version: wait until it is ready".to_owned(),
    };
    let message = format!("managers of this cluster require format version {required}, and {node} {problem}");
    Err(Error::new(ErrorKind::FailedPrecondition, message))
}
