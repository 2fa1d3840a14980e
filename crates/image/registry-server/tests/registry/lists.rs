//! Lists of tags and repositories.

use serde_json::json;

use crate::support::{TestRegistry, image_of};

#[tokio::test]
async fn tags_are_listed_in_pages() {
    let registry = TestRegistry::start().await;
    registry.push_image("team/shop", "c", b"layer").await;
    for tag in ["a", "d", "b", "e"] {
        registry.put_manifest("team/shop", tag, &image_of(b"layer")).await;
    }
    let path = "/v2/team/shop/tags/list";

    let all = registry.get(path).await;
    assert_eq!(all.json(), json!({ "name": "team/shop", "tags": ["a", "b", "c", "d", "e"] }));
    assert_eq!(all.header("link"), "");

    let mut pages = Vec::new();
    let mut next = format!("{path}?n=2");
    loop {
        let page = registry.get(&next).await;
        pages.push(page.json()["tags"].clone());
        let Some(link) = page.header("link").strip_suffix(">; rel=\"next\"") else { break };
        next = link.strip_prefix('<').unwrap().to_owned();
    }
    assert_eq!(json!(pages), json!([["a", "b"], ["c", "d"], ["e"]]));

    for (query, tags) in [
        ("n=0", json!([])),
        ("n=9&last=c", json!(["d", "e"])),
        ("last=bb", json!(["c", "d", "e"])),
        ("last=z", json!([])),
    ] {
        let page = registry.get(&format!("{path}?{query}")).await;
        assert_eq!((&page.json()["tags"], page.header("link")), (&tags, ""), "{query}");
    }
    for n in ["-1", "x", ""] {
        let refused = registry.get(&format!("{path}?n={n}")).await;
        assert_eq!(refused.error(), (400, "PAGINATION_NUMBER_INVALID".to_owned()), "{n}");
    }
}

#[tokio::test]
async fn repositories_are_listed_in_pages() {
    let registry = TestRegistry::start().await;
    for repository in ["b", "a/b", "a"] {
        registry.push_image(repository, "1", b"layer").await;
    }

    assert_eq!(registry.get("/v2/_catalog").await.json(), json!({ "repositories": ["a", "a/b", "b"] }));
    let page = registry.get("/v2/_catalog?n=1&last=a").await;
    assert_eq!(page.json(), json!({ "repositories": ["a/b"] }));
    assert_eq!(page.header("link"), "</v2/_catalog?n=1&last=a/b>; rel=\"next\"");
}
