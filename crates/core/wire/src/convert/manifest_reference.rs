//! Conversion of manifest references.

use std::str::FromStr;

use bytes::Bytes;
use image_reference::{Digest, InvalidName};
use model::{ManifestHints, ManifestReference, ManifestReferenceKind};

use crate::field::{Field, convert_required};
use crate::{Error, pb};

impl From<&ManifestReference> for pb::ManifestReference {
    fn from(reference: &ManifestReference) -> Self {
        let ManifestReference { id, meta, repository, digest, kind } = reference;
        let bytes = |digest: &Digest| digest.as_bytes().to_vec().into();
        let (tag, media_type, subject, hints) = match kind {
            ManifestReferenceKind::Tag(tag) => {
                (tag.to_string(), String::new(), None, ManifestHints::default())
            }
            ManifestReferenceKind::Manifest { media_type, subject, hints } => {
                (String::new(), media_type.clone(), subject.as_ref(), hints.clone())
            }
        };
        let ManifestHints { is_replaced, image, pushed_to } = hints;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            repository: repository.to_string(),
            digest: bytes(digest),
            tag,
            media_type,
            subject: subject.map(bytes).unwrap_or_default(),
            is_replaced,
            image: image.as_ref().map(bytes).unwrap_or_default(),
            pushed_to,
        }
    }
}

impl TryFrom<pb::ManifestReference> for ManifestReference {
    type Error = Error;

    fn try_from(reference: pb::ManifestReference) -> Result<Self, Error> {
        let pb::ManifestReference {
            id,
            meta,
            repository,
            digest,
            tag,
            media_type,
            subject,
            is_replaced,
            image,
            pushed_to,
        } = reference;
        let kind = if tag.is_empty() {
            let subject = if subject.is_empty() { None } else { Some(convert_digest(&subject, "subject")?) };
            let image = if image.is_empty() { None } else { Some(convert_digest(&image, "image")?) };
            let hints = ManifestHints { is_replaced, image, pushed_to };
            ManifestReferenceKind::Manifest { media_type, subject, hints }
        } else {
            ManifestReferenceKind::Tag(convert_name(&tag, "tag")?)
        };
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            repository: convert_name(&repository, "repository")?,
            digest: convert_digest(&digest, "digest")?,
            kind,
        })
    }
}

fn convert_name<N: FromStr<Err = InvalidName>>(text: &str, field: &'static str) -> Result<N, Error> {
    text.parse().map_err(|error: InvalidName| Error::field(field, error.to_string()))
}

fn convert_digest(bytes: &[u8], field: &'static str) -> Result<Digest, Error> {
    Digest::from_bytes(bytes)
        .ok_or_else(|| Error::field(field, format!("{} bytes are no digest", bytes.len())))
}

impl Field<Bytes> for Digest {
    fn encode(&self) -> Bytes {
        self.as_bytes().to_vec().into()
    }

    fn decode(bytes: Bytes) -> Result<Self, Error> {
        convert_digest(&bytes, "")
    }
}

impl Field<String> for Digest {
    fn encode(&self) -> String {
        self.to_string()
    }

    fn decode(text: String) -> Result<Self, Error> {
        text.parse().map_err(|_| Error::value(format!("{text:?} is no digest")))
    }
}
