//! Conversion of the tags of the cluster, their changes and their lookups.

use model::{ImageTag, TagChange, TagLookup, TagTarget};

use crate::field::convert_optional;
use crate::{Error, pb};

messages! {
    ImageTag { id, meta, name, targets }
    TagTarget {
        architecture, image, nodes, tagged_at, is_from_registry, superseded with digest_or_empty, has_run,
    }
    TagLookup { targets, resolved, is_kept, holders, version }
}

impl From<(&String, &TagChange)> for pb::TagChange {
    fn from((name, change): (&String, &TagChange)) -> Self {
        let (target, is_offer) = match change {
            TagChange::Assign(target) | TagChange::Pull(target) => (Some(target), false),
            TagChange::Offer(target) => (Some(target), true),
            TagChange::Withdraw => (None, false),
        };
        let is_pull = matches!(change, TagChange::Pull(_));
        Self { name: name.clone(), target: target.map(Into::into), is_offer, is_pull }
    }
}

impl TryFrom<pb::TagChange> for (String, TagChange) {
    type Error = Error;

    fn try_from(change: pb::TagChange) -> Result<Self, Error> {
        let pb::TagChange { name, target, is_offer, is_pull } = change;
        let change = match convert_optional::<_, TagTarget>(target, "target")? {
            Some(target) if is_offer => TagChange::Offer(target),
            Some(target) if is_pull => TagChange::Pull(target),
            Some(target) => TagChange::Assign(target),
            None => TagChange::Withdraw,
        };
        Ok((name, change))
    }
}

/// An optional digest, whose absence is encoded as no bytes.
mod digest_or_empty {
    use bytes::Bytes;
    use image_reference::Digest;

    use crate::Error;
    use crate::field::Field;

    pub(super) fn encode(digest: &Option<Digest>) -> Bytes {
        digest.as_ref().map(Digest::encode).unwrap_or_default()
    }

    pub(super) fn decode(bytes: Bytes) -> Result<Option<Digest>, Error> {
        (!bytes.is_empty()).then(|| Digest::decode(bytes)).transpose()
    }
}
