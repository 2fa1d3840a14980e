//! Conversion of ids and keys.

use model::{
    AttachmentId, BackupRecordId, CertificateId, ClusterId, ImageTagId, KeptImageId, ManifestReferenceId,
    NetworkId, NodeId, ReleaseId, SecretId, ServiceId, StackRecordId, TaskId, TaskTemplateId,
    VolumeBindingId, VolumeId, VolumeOperationId,
};
use store::Key;

use crate::field::{convert_message, required};
use crate::{Error, pb};

messages! {
    TaskTemplateId { service, version }
}

macro_rules! id {
    ($($name:ident),*) => {$(
        impl From<$name> for pb::Id {
            fn from(id: $name) -> Self {
                let bits = id.bits();
                Self { high: (bits >> 64) as u64, low: bits as u64 }
            }
        }

        impl From<&$name> for pb::Id {
            fn from(id: &$name) -> Self {
                (*id).into()
            }
        }

        impl From<pb::Id> for $name {
            fn from(id: pb::Id) -> Self {
                let pb::Id { high, low } = id;
                Self::from_bits(u128::from(high) << 64 | u128::from(low))
            }
        }

        nested!($name as pb::Id);
    )*};
}

id!(
    AttachmentId,
    StackRecordId,
    BackupRecordId,
    VolumeOperationId,
    CertificateId,
    ClusterId,
    KeptImageId,
    ManifestReferenceId,
    ImageTagId,
    NetworkId,
    NodeId,
    ReleaseId,
    SecretId,
    ServiceId,
    TaskId,
    VolumeBindingId,
    VolumeId
);

impl From<TaskTemplateId> for pb::TaskTemplateId {
    fn from(id: TaskTemplateId) -> Self {
        (&id).into()
    }
}

impl From<Key> for pb::Key {
    fn from(key: Key) -> Self {
        use pb::key::Kind;
        let kind = match key {
            Key::Cluster(id) => Kind::Cluster(id.into()),
            Key::Node(id) => Kind::Node(id.into()),
            Key::Service(id) => Kind::Service(id.into()),
            Key::TaskTemplate(id) => Kind::TaskTemplate(id.into()),
            Key::Task(id) => Kind::Task(id.into()),
            Key::Network(id) => Kind::Network(id.into()),
            Key::Secret(id) => Kind::Secret(id.into()),
            Key::Revision(id) => Kind::Revision(id.into()),
            Key::StackRecord(id) => Kind::StackRecord(id.into()),
            Key::BackupRecord(id) => Kind::BackupRecord(id.into()),
            Key::VolumeOperation(id) => Kind::VolumeOperation(id.into()),
            Key::Certificate(id) => Kind::Certificate(id.into()),
            Key::Release(id) => Kind::Release(id.into()),
            Key::KeptImage(id) => Kind::KeptImage(id.into()),
            Key::VolumeBinding(id) => Kind::VolumeBinding(id.into()),
            Key::ManifestReference(id) => Kind::ManifestReference(id.into()),
            Key::ImageTag(id) => Kind::ImageTag(id.into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<pb::Key> for Key {
    type Error = Error;

    fn try_from(key: pb::Key) -> Result<Self, Error> {
        use pb::key::Kind;
        let pb::Key { kind } = key;
        Ok(match required(kind, "kind")? {
            Kind::Cluster(id) => Self::Cluster(id.into()),
            Kind::Node(id) => Self::Node(id.into()),
            Kind::Service(id) => Self::Service(id.into()),
            Kind::TaskTemplate(id) => Self::TaskTemplate(convert_message(id, "task_template")?),
            Kind::Task(id) => Self::Task(id.into()),
            Kind::Network(id) => Self::Network(id.into()),
            Kind::Secret(id) => Self::Secret(id.into()),
            Kind::Revision(id) => Self::Revision(convert_message(id, "revision")?),
            Kind::StackRecord(id) => Self::StackRecord(id.into()),
            Kind::BackupRecord(id) => Self::BackupRecord(id.into()),
            Kind::VolumeOperation(id) => Self::VolumeOperation(id.into()),
            Kind::Certificate(id) => Self::Certificate(id.into()),
            Kind::Release(id) => Self::Release(id.into()),
            Kind::KeptImage(id) => Self::KeptImage(id.into()),
            Kind::VolumeBinding(id) => Self::VolumeBinding(id.into()),
            Kind::ManifestReference(id) => Self::ManifestReference(id.into()),
            Kind::ImageTag(id) => Self::ImageTag(id.into()),
        })
    }
}
