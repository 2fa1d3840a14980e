//! Conversion of ids.

use model::{
    AttachmentId, BackupRecordId, CertificateId, ClusterId, ImageTagId, KeptImageId, ManifestReferenceId,
    NetworkId, NodeId, ReleaseId, SecretId, ServiceId, StackRecordId, StandbyId, TaskId, TaskTemplateId,
    VolumeBindingId, VolumeId, VolumeOperationId,
};

use crate::pb;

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
    StandbyId,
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
