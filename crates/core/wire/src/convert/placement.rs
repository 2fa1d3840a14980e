//! Conversion of placements.

use model::Placement;

messages! {
    Placement { constraints, spread, max_replicas, platforms }
}
