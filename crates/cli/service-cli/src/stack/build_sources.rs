//! The identity of the sources of builds, which is the same in every checkout of a commit.

use std::collections::BTreeMap;
use std::path::Path;

use compose::Build;
use image_reference::Digest;
use serde_json::json;

use super::git;

/// Returns the digest of the settings and the committed contexts of builds. Returns `None` if a context has uncommitted
/// changes or is remote, or if a build asks for a new result each time.
pub(super) async fn digest(builds: &[Build]) -> Option<String> {
    let mut trees = BTreeMap::new();
    let mut inputs = Vec::new();
    for build in builds {
        let Build {
            names,
            context,
            dockerfile,
            dockerfile_inline,
            contexts,
            built_contexts,
            args,
            labels,
            target,
            platform,
            pull,
            no_cache,
            no_cache_stages,
            // These provide access and resources, which differ between the users of the same sources.
            secrets: _,
            ssh: _,
            cache_from: _,
            network: _,
            allows_host_network: _,
            extra_hosts: _,
            shm_size_bytes: _,
            ulimits: _,
        } = build;
        if *pull || *no_cache || !no_cache_stages.is_empty() {
            return None;
        }
        for source in [context].into_iter().chain(contexts.values()) {
            if !trees.contains_key(source) {
                let tree = identify(source).await?;
                trees.insert(source, tree);
            }
            inputs.push(json!(trees[source]));
        }
        let text = match dockerfile_inline {
            Some(text) => text.clone().into_bytes(),
            None => std::fs::read(dockerfile).ok()?,
        };
        let context_names = Vec::from_iter(contexts.keys());
        inputs.push(json!([names, text, context_names, built_contexts, args, labels, target, platform]));
    }
    Some(Digest::of(json!(inputs).to_string().as_bytes()).to_string())
}

async fn identify(context: &str) -> Option<String> {
    if Path::new(context).is_absolute() {
        return git::committed_tree(Path::new(context)).await;
    }
    context.starts_with("docker-image://").then(|| context.to_owned())
}
