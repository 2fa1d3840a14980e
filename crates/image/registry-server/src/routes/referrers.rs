//! The manifests that refer to another one, such as signatures.

use axum::body::Body;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderValue, Response};
use image_reference::{Digest, RepositoryName};
use registry_client::manifest::OCI_INDEX;
use registry_client::oci;
use serde::Deserialize;

use crate::content::Registry;
use crate::error::ApiError;
use crate::manifest::referrer_descriptor;
use crate::routes::{parse_query, read_only};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct FilterQuery {
    artifact_type: Option<String>,
}

/// Lists the referrers of a manifest. Without any, and for an unknown manifest, the list is empty.
pub(super) async fn list(
    registry: &Registry,
    repository: &RepositoryName,
    subject: Digest,
    parts: &Parts,
) -> Result<Response<Body>, ApiError> {
    read_only(parts)?;
    let FilterQuery { artifact_type } = parse_query(&parts.uri)?;
    let mut descriptors = Vec::new();
    for (digest, record) in registry.tags.manifests(repository).await? {
        if record.subject != Some(subject) {
            continue;
        }
        // It is missing only if the node that has it is down.
        let Some(manifest) = registry.read_manifest(digest).await? else { continue };
        let descriptor = referrer_descriptor(&record.media_type, digest, &manifest);
        if artifact_type.is_none() || *descriptor.artifact_type() == artifact_type.as_deref().map(Into::into)
        {
            descriptors.push(descriptor);
        }
    }
    let mut response = Response::new(Body::from(oci::encode_index(descriptors)));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(OCI_INDEX));
    if artifact_type.is_some() {
        response.headers_mut().insert("oci-filters-applied", HeaderValue::from_static("artifactType"));
    }
    Ok(response)
}
