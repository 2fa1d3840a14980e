//! Conversion of kept images, their assignments and the reports of keepers.

use image_reference::Digest;
use model::{EndCause, KeeperState, KeptImage, NodeId, ResolvedImage, Version};

use crate::assignment::{AssignedImage, KeeperReport};
use crate::field::{Choice, convert_list, convert_required, to_messages};
use crate::{Error, pb};

impl From<&KeptImage> for pb::KeptImage {
    fn from(image: &KeptImage) -> Self {
        let KeptImage {
            id,
            meta,
            name,
            service,
            resolved,
            requested_at,
            keepers,
            last_holders,
            is_in_registry,
            foreign_holders,
            expanded_from,
        } = image;
        let resolved =
            resolved.iter().map(|(architecture, ResolvedImage { image, based_on })| pb::ResolvedImage {
                architecture: architecture.clone(),
                image: image.to_string(),
                based_on: based_on.0,
            });
        let keepers = keepers
            .iter()
            .map(|(node, state)| pb::Keeper { node: Some((*node).into()), state: Some(state.into()) });
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            name: name.clone(),
            service: Some((*service).into()),
            resolved: resolved.collect(),
            requested_at: requested_at.0,
            keepers: keepers.collect(),
            last_holders: last_holders.clone(),
            foreign_holders: foreign_holders.iter().map(|node| (*node).into()).collect(),
            expanded_from: expanded_from.iter().map(|template| (*template).into()).collect(),
            is_in_registry: *is_in_registry,
        }
    }
}

impl TryFrom<pb::KeptImage> for KeptImage {
    type Error = Error;

    fn try_from(image: pb::KeptImage) -> Result<Self, Error> {
        let pb::KeptImage {
            id,
            meta,
            name,
            service,
            resolved,
            requested_at,
            keepers,
            last_holders,
            is_in_registry,
            foreign_holders,
            expanded_from,
        } = image;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            name,
            service: convert_required(service, "service")?,
            resolved: resolved.into_iter().map(convert_resolved).collect::<Result<_, _>>()?,
            requested_at: Version(requested_at),
            keepers: keepers.into_iter().map(convert_keeper).collect::<Result<_, _>>()?,
            foreign_holders: foreign_holders
                .into_iter()
                .map(|node| convert_required(Some(node), "foreign_holders"))
                .collect::<Result<_, _>>()?,
            expanded_from: expanded_from
                .into_iter()
                .map(model::TaskTemplateId::try_from)
                .collect::<Result<_, _>>()?,
            last_holders,
            is_in_registry,
        })
    }
}

fn convert_resolved(resolved: pb::ResolvedImage) -> Result<(String, ResolvedImage), Error> {
    let pb::ResolvedImage { architecture, image, based_on } = resolved;
    Ok((architecture, ResolvedImage { image: convert_digest(&image)?, based_on: Version(based_on) }))
}

fn convert_keeper(pb::Keeper { node, state }: pb::Keeper) -> Result<(NodeId, KeeperState), Error> {
    Ok((convert_required(node, "keepers.node")?, convert_required(state, "keepers.state")?))
}

fn convert_digest(text: &str) -> Result<Digest, Error> {
    text.parse().map_err(|_| Error::field("resolved", format!("{text:?} is no digest")))
}

impl From<&KeeperState> for pb::KeeperState {
    fn from(state: &KeeperState) -> Self {
        match state {
            KeeperState::Wanted => Self { is_held: false, failure: None, cause: 0 },
            KeeperState::Held => Self { is_held: true, failure: None, cause: 0 },
            KeeperState::Failed { message, cause } => Self {
                is_held: false,
                failure: Some(message.clone()),
                cause: pb::EndCause::from(*cause).into(),
            },
        }
    }
}

impl From<pb::KeeperState> for KeeperState {
    fn from(pb::KeeperState { is_held, failure, cause }: pb::KeeperState) -> Self {
        let cause = EndCause::from_number(cause).unwrap_or(EndCause::ImageUnavailable);
        match failure {
            Some(message) => Self::Failed { message, cause },
            None if is_held => Self::Held,
            None => Self::Wanted,
        }
    }
}

impl From<&AssignedImage> for pb::AssignedImage {
    fn from(image: &AssignedImage) -> Self {
        let AssignedImage { id, name, resolved, requested_at, state, credentials } = image;
        Self {
            id: Some((*id).into()),
            name: name.clone(),
            resolved: resolved.map(|digest| digest.to_string()),
            requested_at: requested_at.0,
            state: Some(state.into()),
            credentials: to_messages(credentials),
        }
    }
}

impl TryFrom<pb::AssignedImage> for AssignedImage {
    type Error = Error;

    fn try_from(image: pb::AssignedImage) -> Result<Self, Error> {
        let pb::AssignedImage { id, name, resolved, requested_at, state, credentials } = image;
        Ok(Self {
            id: convert_required(id, "id")?,
            name,
            resolved: resolved.as_deref().map(convert_digest).transpose()?,
            requested_at: Version(requested_at),
            state: convert_required(state, "state")?,
            credentials: convert_list(credentials, "credentials")?,
        })
    }
}

impl From<&KeeperReport> for pb::KeeperReport {
    fn from(report: &KeeperReport) -> Self {
        let KeeperReport { image, requested_at, state, is_in_registry, is_foreign } = report;
        Self {
            image: Some((*image).into()),
            requested_at: requested_at.0,
            state: Some(state.into()),
            is_in_registry: *is_in_registry,
            is_foreign: *is_foreign,
        }
    }
}

impl TryFrom<pb::KeeperReport> for KeeperReport {
    type Error = Error;

    fn try_from(report: pb::KeeperReport) -> Result<Self, Error> {
        let pb::KeeperReport { image, requested_at, state, is_in_registry, is_foreign } = report;
        Ok(Self {
            image: convert_required(image, "image")?,
            requested_at: Version(requested_at),
            state: convert_required(state, "state")?,
            is_in_registry,
            is_foreign,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_image_round_trips() {
        let mut image = KeptImage::new("shop:1", model::ServiceId::from_bits(1)).unwrap();
        image.record_resolution(
            "amd64",
            ResolvedImage { image: Digest::of(b"shop"), based_on: Version(7) },
            "w1".into(),
        );
        let failed = KeeperState::Failed { message: "denied".into(), cause: EndCause::CredentialsRefused };
        image.keepers.extend((1..).map(NodeId::from_bits).zip([
            KeeperState::Wanted,
            KeeperState::Held,
            failed,
        ]));
        image.foreign_holders.insert(NodeId::from_bits(2));
        image
            .expanded_from
            .insert(model::TaskTemplateId { service: image.service, version: model::SpecVersion(1) });

        assert_eq!(KeptImage::try_from(pb::KeptImage::from(&image)).unwrap(), image);
    }
}
