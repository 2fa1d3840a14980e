//! Conversion of kept images, their assignments and the reports of keepers.

use model::{EndCause, KeeperState, KeptImage, NodeId, ResolvedImage};

use crate::assignment::{AssignedImage, KeeperReport};
use crate::field::Choice;
use crate::pb;

messages! {
    KeptImage {
        id, meta, name, service, resolved, requested_at, keepers, last_holders, is_in_registry,
        foreign_holders, expanded_from,
    }
    AssignedImage { id, name, resolved, requested_at, state, credentials }
    KeeperReport { image, requested_at, state, is_in_registry, is_foreign }
}

entries! { ResolvedImage { architecture: String => { image, based_on } } }
entries! { Keeper { node: NodeId => state: KeeperState } }

nested!(KeeperState as pb::KeeperState);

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

#[cfg(test)]
mod tests {
    use image_reference::Digest;
    use model::Version;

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
