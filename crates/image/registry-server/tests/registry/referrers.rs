//! Manifests that refer to others.

use image_reference::Digest;
use registry_client::manifest::OCI_INDEX;
use serde_json::json;

use crate::support::{TestRegistry, image_of};

#[tokio::test]
async fn referrers_are_listed_and_filtered() {
    let registry = TestRegistry::start().await;
    let subject = Digest::of(b"pushed later");
    registry.push_image("shop", "1", b"layer").await;
    let mut signature = image_of(b"layer");
    signature["subject"] = json!({ "mediaType": "x", "digest": subject, "size": 1 });
    signature["annotations"] = json!({ "by": "tests" });
    let mut report = signature.clone();
    report["artifactType"] = "application/x-report".into();
    let path = format!("/v2/shop/referrers/{subject}");

    let empty = registry.get(&path).await;
    assert_eq!((empty.status, empty.header("content-type")), (200, OCI_INDEX));
    assert_eq!(empty.json()["manifests"], json!([]));

    for (tag, manifest) in [("signature", &signature), ("report", &report)] {
        let headers = [("content-type", manifest["mediaType"].as_str().unwrap())];
        let path = format!("/v2/shop/manifests/{tag}");
        let reply = registry.send("PUT", &path, &headers, manifest.to_string()).await;
        assert_eq!((reply.status, reply.header("oci-subject")), (201, &*subject.to_string()));
    }
    assert_eq!(registry.get(&path).await.json()["manifests"].as_array().unwrap().len(), 2);
    // Without an artifact type, that of the configuration counts.
    for (artifact_type, manifest) in
        [("application/x-report", &report), ("application/vnd.oci.image.config.v1+json", &signature)]
    {
        let query = artifact_type.replace('/', "%2F").replace('+', "%2B");
        let filtered = registry.get(&format!("{path}?artifactType={query}")).await;
        let text = manifest.to_string();
        let expected = json!([{
            "mediaType": manifest["mediaType"],
            "digest": Digest::of(text.as_bytes()),
            "size": text.len(),
            "artifactType": artifact_type,
            "annotations": { "by": "tests" },
        }]);
        assert_eq!(filtered.json()["manifests"], expected);
        assert_eq!(filtered.header("oci-filters-applied"), "artifactType");
    }
}
