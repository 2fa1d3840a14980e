//! Conversion of resource limits and reservations.

use model::{GenericResource, Reservations, Resources, SwapLimit};

use crate::field::{Field, required};
use crate::{Error, pb};

messages! {
    Resources { limits, reservations, swap as swap_bytes, swappiness }
    Reservations { nano_cpus, memory_bytes, generic }
}

same!(Limits { nano_cpus, memory_bytes, pids });

nested!(GenericResource as pb::GenericResource);

impl From<&GenericResource> for pb::GenericResource {
    fn from(resource: &GenericResource) -> Self {
        use pb::generic_resource::{Discrete, Named, Resource};
        let resource = match resource {
            GenericResource::Named { kind, value } => {
                Resource::Named(Named { kind: kind.clone(), value: value.clone() })
            }
            GenericResource::Discrete { kind, value } => {
                Resource::Discrete(Discrete { kind: kind.clone(), value: *value })
            }
        };
        Self { resource: Some(resource) }
    }
}

impl TryFrom<pb::GenericResource> for GenericResource {
    type Error = Error;

    fn try_from(resource: pb::GenericResource) -> Result<Self, Error> {
        use pb::generic_resource::{Discrete, Named, Resource};
        let pb::GenericResource { resource } = resource;
        Ok(match required(resource, "resource")? {
            Resource::Named(Named { kind, value }) => Self::Named { kind, value },
            Resource::Discrete(Discrete { kind, value }) => Self::Discrete { kind, value },
        })
    }
}

impl Field<i64> for SwapLimit {
    fn encode(&self) -> i64 {
        self.to_signed()
    }

    fn decode(bytes: i64) -> Result<Self, Error> {
        Ok(Self::from_signed(bytes))
    }
}
