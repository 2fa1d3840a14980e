//! The limits on the size of what clients write.

use model::{ReleaseStep, Secret};
use store::{Change, Object};
use wire::entry::size_of_spec;

use crate::{Error, ErrorKind};

const OBJECT_BYTES_MAX: usize = 1 << 20;
/// One entry has room for three copies of these specs: the ended revisions, the new ones, and their task templates.
const DEPLOYMENT_BYTES_MAX: usize = 4 << 20;
/// The room that this entry has beside them for secrets and configs.
const SECRETS_BYTES_MAX: usize = 2 << 20;

/// Refuses an object that is too large. The earlier specs of a service do not count.
pub(crate) fn check_objects(changes: &[Change]) -> Result<(), Error> {
    for change in changes {
        let size = if let Change::Put(Object::Service(service)) = change {
            size_of_spec(service.requested_spec())
        } else {
            wire::entry::size_of(change)
        };
        if size > OBJECT_BYTES_MAX {
            let text = format!("the object takes {size} bytes; one change may take {OBJECT_BYTES_MAX}");
            return Err(Error::new(ErrorKind::Invalid, text));
        }
    }
    Ok(())
}

/// Refuses a deployment whose specs are too large together.
pub(crate) fn check_deployment(steps: &[ReleaseStep]) -> Result<(), Error> {
    let size: usize = steps.iter().filter_map(ReleaseStep::spec).map(size_of_spec).sum();
    if size <= DEPLOYMENT_BYTES_MAX {
        return Ok(());
    }
    let text = format!(
        "the services take {size} bytes; one deployment may take {DEPLOYMENT_BYTES_MAX}: split the stack, or move \
         large values into configs"
    );
    Err(Error::new(ErrorKind::Invalid, text))
}

/// Removes and returns the secrets and configs for which the entry of a deployment has no room.
pub(crate) fn take_excess_secrets(secrets: &mut Vec<Secret>) -> Vec<Secret> {
    let mut size = 0;
    let first = secrets.iter().position(|secret| {
        size += wire::entry::size_of(&Change::Put(secret.clone().into()));
        size > SECRETS_BYTES_MAX
    });
    secrets.split_off(first.unwrap_or(secrets.len()))
}
