//! Conversion of placements.

use model::Placement;

use crate::field::to_messages;
use crate::pb;

nested!(Placement as pb::Placement);

impl From<&Placement> for pb::Placement {
    fn from(placement: &Placement) -> Self {
        let Placement { constraints, spread, max_replicas, platforms } = placement;
        Self {
            constraints: constraints.clone(),
            spread: spread.clone(),
            max_replicas: *max_replicas,
            platforms: to_messages(platforms),
        }
    }
}

impl From<pb::Placement> for Placement {
    fn from(placement: pb::Placement) -> Self {
        let pb::Placement { constraints, spread, max_replicas, platforms } = placement;
        let platforms = platforms.into_iter().map(Into::into).collect();
        Self { constraints, spread, max_replicas, platforms }
    }
}
