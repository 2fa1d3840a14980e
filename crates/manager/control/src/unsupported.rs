//! Refusal of features that Docker accepts and Drover does not support.

use model::{NetworkSpec, ServiceSpec};

use crate::{Error, error::ErrorKind};

/// Refuses a service that uses unsupported features.
pub(crate) fn check_service(spec: &ServiceSpec) -> Result<(), Error> {
    refuse(spec.unsupported_reason())
}

/// Refuses a network that uses unsupported features.
pub(crate) fn check_network(spec: &NetworkSpec) -> Result<(), Error> {
    refuse(spec.unsupported_reason())?;
    Ok(spec.validate_mtu()?)
}

fn refuse(reason: Option<String>) -> Result<(), Error> {
    reason.map_or(Ok(()), |reason| Err(Error::new(ErrorKind::Unimplemented, reason)))
}
