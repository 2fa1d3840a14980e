//! The tags that the cluster keeps for services after all nodes have removed them.

use model::ImageTag;
use store::Draft;

/// Removes those that no service needs any more.
pub(crate) fn release(draft: &mut Draft) {
    let view = draft.view().clone();
    let needed = view.needed_tags();
    let withdrawn = view.image_tags().filter(|tag| tag.targets.iter().any(|target| target.nodes.is_empty()));
    for tag in withdrawn.filter(|tag| !needed.contains(tag.name.as_str())) {
        let mut tag = ImageTag::clone(tag);
        tag.remove_withdrawn();
        if tag.targets.is_empty() {
            draft.delete(tag.id);
        } else {
            draft.put(tag);
        }
    }
}

#[cfg(test)]
mod tests {
    use model::{KeptImage, ServiceId, TagTarget};
    use testkit::notation::{NOW, parse};

    use super::*;

    #[test]
    fn withdrawn_tag_ends_with_the_last_need() {
        let (name, digest) = ("docker.io/library/shop:1", format!("sha256:{}", "a".repeat(64)));
        let kept = KeptImage::new(&format!("{name}@{digest}"), ServiceId::from_bits(1)).unwrap();
        let target = TagTarget {
            architecture: "amd64".into(),
            image: digest.parse().unwrap(),
            nodes: Vec::new(),
            tagged_at: NOW,
            is_from_registry: false,
            superseded: None,
            has_run: false,
        };
        let (mut draft, id) = (Draft::new(parse("node a")), kept.id);
        draft.put(ImageTag { targets: vec![target], ..ImageTag::new(name) });
        draft.put(kept);

        release(&mut draft);
        assert!(draft.view().image_tag(name).is_some());

        draft.delete(id);
        release(&mut draft);
        assert!(draft.view().image_tag(name).is_none());
    }
}
