//! The envelope of backups that versions 5 and 6 have written for older clients: a snapshot of format 4 without the CA,
//! whose header has the real snapshot in a further field.

use prost::Message;
use store::View;

use crate::{Error, pb};

/// Decodes a snapshot, with or without an envelope.
pub fn decode(bytes: &[u8]) -> Result<View, Error> {
    let pb::SnapshotEnvelope { snapshot, later_snapshot } =
        pb::SnapshotEnvelope::decode_length_delimited(bytes)
            .map_err(|source| Error::Decode { what: "snapshot header", source })?;
    let enclosed = [snapshot, later_snapshot].into_iter().find(|field| !field.is_empty());
    super::decode(enclosed.as_deref().unwrap_or(bytes))
}
