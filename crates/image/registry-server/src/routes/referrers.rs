//! The manifests that refer to another one, such as signatures.

use axum::body::Body;
use http::header::CONTENT_TYPE;
use http::request::Parts;
use http::{HeaderValue, Response, StatusCode};
use image_reference::{Digest, RepositoryName};
use registry_client::manifest::OCI_INDEX;
use serde::Deserialize;
use serde_json::json;

use crate::content::Registry;
use crate::error::ApiError;
use crate::manifest::ReferrerDescriptor;
use crate::respond;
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
        let descriptor = ReferrerDescriptor::new(record.media_type, digest, &manifest);
        if artifact_type.is_none() || descriptor.artifact_type == artifact_type {
            descriptors.push(descriptor);
        }
    }
    let index = json!({ "schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": descriptors });
    let mut response = respond::json(StatusCode::OK, &index);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(OCI_INDEX));
    if artifact_type.is_some() {
        response.headers_mut().insert("oci-filters-applied", HeaderValue::from_static("artifactType"));
    }
    Ok(response)
}
