//! Conversion of secrets, configs and their mounts.

use bytes::Bytes;
use model::{Secret, SecretData, SecretMount, SecretSpec};

use crate::field::{convert_enum, convert_required};
use crate::{Error, pb};

impl From<&Secret> for pb::Secret {
    fn from(secret: &Secret) -> Self {
        let Secret { id, meta, kind, spec } = secret;
        let SecretSpec { name, labels, data: content, is_template } = spec;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            kind: pb::SecretKind::from(*kind).into(),
            name: name.clone(),
            labels: labels.clone(),
            content: Bytes::copy_from_slice(&content.0),
            is_template: *is_template,
        }
    }
}

impl TryFrom<pb::Secret> for Secret {
    type Error = Error;

    fn try_from(secret: pb::Secret) -> Result<Self, Error> {
        let pb::Secret { id, meta, kind, name, labels, content, is_template } = secret;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            kind: convert_enum(kind, "kind")?,
            spec: SecretSpec { name, labels, data: SecretData(content.into()), is_template },
        })
    }
}

impl From<&SecretMount> for pb::SecretMount {
    fn from(reference: &SecretMount) -> Self {
        let SecretMount { kind, id, name, target, uid, gid, mode } = reference;
        Self {
            kind: pb::SecretKind::from(*kind).into(),
            id: Some((*id).into()),
            name: name.clone(),
            target: target.clone(),
            uid: *uid,
            gid: *gid,
            mode: *mode,
        }
    }
}

impl TryFrom<pb::SecretMount> for SecretMount {
    type Error = Error;

    fn try_from(reference: pb::SecretMount) -> Result<Self, Error> {
        let pb::SecretMount { kind, id, name, target, uid, gid, mode } = reference;
        Ok(Self {
            kind: convert_enum(kind, "kind")?,
            id: convert_required(id, "id")?,
            name,
            target,
            uid,
            gid,
            mode,
        })
    }
}
