//! Conversion of standbys.

use model::{Standby, StandbyCopy, StandbyFailure};

messages! {
    Standby { id, meta, source, node, volumes, completed_at, is_diverged, failure }
    StandbyFailure { since, message }
}

entries! { StandbyCopy { name: String => { source_id, id } } }
