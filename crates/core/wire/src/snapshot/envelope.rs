//! A snapshot of a later format within one of format 4.
//!
//! A client of an earlier version saves a backup only if it can decode the state. It skips the field of the header that has
//! the real snapshot, and counts the objects that follow. These lack the CA, so that no daemon of that version restores them.

use model::FormatVersion;
use prost::Message;
use store::{Object, View};

use super::append;
use crate::pb::object::Kind;
use crate::{Error, pb};

/// Encodes a view in an envelope.
pub fn encode(view: &View) -> Vec<u8> {
    let (mut objects, mut object_count) = (Vec::new(), 0);
    for object in view.objects().filter_map(|object| for_summary(&object)) {
        append(&object, &mut objects);
        object_count += 1;
    }
    let format = FormatVersion::V4.number();
    let header = pb::SnapshotHeader { format, index: view.index(), object_count, format_version: format };
    let mut envelope = pb::SnapshotEnvelope::default();
    if view.format() <= FormatVersion::V5 {
        envelope.snapshot = super::encode(view).into();
    } else {
        envelope.later_snapshot = super::encode(view).into();
    }
    let mut length = Vec::new();
    prost::encode_length_delimiter(header.encoded_len() + envelope.encoded_len(), &mut length)
        .expect("a vector grows as needed");
    [length, header.encode_to_vec(), envelope.encode_to_vec(), objects].concat()
}

/// Decodes a snapshot, with or without an envelope. If the enclosed one needs a later release, returns the objects
/// for its summary.
pub fn decode(bytes: &[u8]) -> Result<View, Error> {
    let pb::SnapshotEnvelope { snapshot, later_snapshot } =
        pb::SnapshotEnvelope::decode_length_delimited(bytes)
            .map_err(|source| Error::Decode { what: "snapshot header", source })?;
    let enclosed = [snapshot, later_snapshot].into_iter().find(|field| !field.is_empty());
    match enclosed.map(|enclosed| super::decode(&enclosed)) {
        None | Some(Err(Error::Format(_))) => super::decode(bytes),
        Some(result) => result,
    }
}

/// Returns an object that the summary of a backup counts, in a form that format version 4 decodes.
fn for_summary(object: &Object) -> Option<pb::Object> {
    let mut message = pb::Object::from(object);
    match message.kind.as_mut()? {
        Kind::Cluster(cluster) => {
            cluster.root_ca = Some(pb::RootCa::default());
            cluster.root_rotation = None;
        }
        // Its blockers may have later reasons.
        Kind::Service(service) => service.pending = None,
        Kind::Secret(secret) => secret.content.clear(),
        Kind::Node(_) | Kind::Task(_) | Kind::Network(_) | Kind::ManifestReference(_) => {}
        Kind::TaskTemplate(_)
        | Kind::StackRecord(_)
        | Kind::BackupRecord(_)
        | Kind::VolumeOperation(_)
        | Kind::Certificate(_)
        | Kind::VolumeBinding(_)
        | Kind::Revision(_)
        | Kind::ImageTag(_)
        | Kind::KeptImage(_)
        | Kind::Release(_) => return None,
    }
    Some(message)
}
