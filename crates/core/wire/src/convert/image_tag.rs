//! Conversion of the tags of the cluster, their changes and their lookups.

use model::{ImageTag, TagChange, TagLookup, TagTarget, Timestamp, Version};

use super::manifest_reference::convert_digest;
use crate::field::{convert_list, convert_optional, convert_required, to_messages};
use crate::{Error, pb};

impl From<&ImageTag> for pb::ImageTag {
    fn from(tag: &ImageTag) -> Self {
        let ImageTag { id, meta, name, targets } = tag;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            name: name.clone(),
            targets: to_messages(targets),
        }
    }
}

impl TryFrom<pb::ImageTag> for ImageTag {
    type Error = Error;

    fn try_from(tag: pb::ImageTag) -> Result<Self, Error> {
        let pb::ImageTag { id, meta, name, targets } = tag;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            name,
            targets: convert_list(targets, "targets")?,
        })
    }
}

impl From<&TagTarget> for pb::TagTarget {
    fn from(target: &TagTarget) -> Self {
        let TagTarget { architecture, image, nodes, tagged_at, is_from_registry, superseded, has_run } =
            target;
        Self {
            architecture: architecture.clone(),
            image: image.as_bytes().to_vec().into(),
            nodes: nodes.iter().copied().map(Into::into).collect(),
            tagged_at: tagged_at.0,
            is_from_registry: *is_from_registry,
            superseded: superseded.map(|image| image.as_bytes().to_vec()).unwrap_or_default().into(),
            has_run: *has_run,
        }
    }
}

impl TryFrom<pb::TagTarget> for TagTarget {
    type Error = Error;

    fn try_from(target: pb::TagTarget) -> Result<Self, Error> {
        let pb::TagTarget { architecture, image, nodes, tagged_at, is_from_registry, superseded, has_run } =
            target;
        Ok(Self {
            architecture,
            image: convert_digest(&image, "image")?,
            nodes: nodes.into_iter().map(Into::into).collect(),
            tagged_at: Timestamp(tagged_at),
            is_from_registry,
            superseded: (!superseded.is_empty())
                .then(|| convert_digest(&superseded, "superseded"))
                .transpose()?,
            has_run,
        })
    }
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

impl From<&TagLookup> for pb::TagLookup {
    fn from(lookup: &TagLookup) -> Self {
        let TagLookup { targets, resolved, is_kept, holders, version } = lookup;
        Self {
            targets: to_messages(targets),
            resolved: resolved.map(|digest| digest.as_bytes().to_vec().into()),
            is_kept: *is_kept,
            holders: holders.clone(),
            version: version.0,
        }
    }
}

impl TryFrom<pb::TagLookup> for TagLookup {
    type Error = Error;

    fn try_from(lookup: pb::TagLookup) -> Result<Self, Error> {
        let pb::TagLookup { targets, resolved, is_kept, holders, version } = lookup;
        Ok(Self {
            targets: convert_list(targets, "targets")?,
            resolved: resolved.map(|bytes| convert_digest(&bytes, "resolved")).transpose()?,
            is_kept,
            holders,
            version: Version(version),
        })
    }
}
