//! The builds of a stack.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context as _, Result, bail};
use client::{Context, Route};
use compose::Build;
use engine_json::{ImageInspect, Platform};
use futures_util::future::try_join_all;
use image_reference::Reference;

use crate::context::BuildContext;
use crate::display::Style;
use crate::output::Outputs;
use crate::placement::Placement;
use crate::request::{NamedContext, Request};
use crate::{build, image_names, values};

const CONCURRENT_REQUESTS_MAX: usize = 16;

/// The result of a build.
#[derive(Debug, Clone)]
pub struct BuiltImage {
    /// The name with the ID as its digest, by which other nodes copy the image.
    pub reference: String,
    pub platform: Platform,
}

/// What the builds of a stack print.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuildLog {
    /// Only the log of a failed step.
    Quiet,
    /// The names of the images, warnings, and the log of a failed step.
    Brief,
    /// The log of every step.
    Plain,
}

/// The effect of the builds of a stack on the tags of the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TagMode {
    Assign,
    /// The tags keep their images, which other commands may deploy.
    Keep,
}

/// Executes builds one after the other, with output on standard error. Returns the
/// [references](BuiltImage::reference) of the images by all their names.
pub async fn build_stack(
    context: &mut Context,
    placement: &Placement,
    builds: &[Build],
    log: BuildLog,
    tag_mode: TagMode,
) -> Result<BTreeMap<String, String>> {
    let style = match log {
        BuildLog::Quiet => Style::FailedStep,
        BuildLog::Brief => Style::Brief,
        BuildLog::Plain => Style::Stderr,
    };
    let builds = order(builds)?;
    if log != BuildLog::Quiet && !builds.is_empty() {
        let names: Vec<&str> = builds.iter().map(|build| build.names[0].as_str()).collect();
        let node = placement.node_name().map(|node| format!(" on {node}")).unwrap_or_default();
        context.console.write_error_line(&format!("Building {}{node}", names.join(", ")));
    }
    let mut images = BTreeMap::new();
    for build in builds {
        let name = &build.names[0];
        let id = build_image(context, placement, build, &images, style, tag_mode).await;
        // The exit status is that of the deployment, not that of a step.
        let id = id.or_else(|error| bail!("failed to build {name}: {error:#}"))?;
        for tag in &build.names {
            // A forced update would replace the image by another one that has the tag.
            let name =
                if placement.may_assign(tag) { tag.clone() } else { image_reference::familiar_name(tag) };
            images.insert(tag.clone(), format!("{name}@{id}"));
        }
    }
    if placement.is_restricted() && tag_mode == TagMode::Assign {
        tag_images(context, placement, &images).await?;
    }
    Ok(images)
}

/// Adds the platforms to the result of [`build_stack`].
pub async fn inspect_images(
    context: &Context,
    references: &BTreeMap<String, String>,
) -> Result<BTreeMap<String, BuiltImage>> {
    let mut images = Vec::new();
    for batch in Vec::from_iter(references.values()).chunks(CONCURRENT_REQUESTS_MAX) {
        let requests = Vec::from_iter(batch.iter().map(|reference| inspect_image(context, reference)));
        images.extend(try_join_all(requests).await?);
    }
    Ok(references.keys().cloned().zip(images).collect())
}

async fn inspect_image(context: &Context, reference: &str) -> Result<BuiltImage> {
    let id = reference.rsplit_once('@').map_or(reference, |(_, id)| id);
    let image: ImageInspect = context.engine.get(Route::new(format!("/images/{id}/json"))).await?;
    // `arm` without a variant is too unspecific to be matched against nodes.
    let architecture = if image.architecture == "arm" { String::new() } else { image.architecture };
    Ok(BuiltImage { reference: reference.to_owned(), platform: Platform { architecture, os: image.os } })
}

/// Gives built images those of their names that the user may assign.
async fn tag_images(
    context: &Context,
    placement: &Placement,
    images: &BTreeMap<String, String>,
) -> Result<()> {
    for (name, image) in images.iter().filter(|(name, _)| placement.may_assign(name)) {
        let target: Reference = name.parse()?;
        let route = Route::new(format!("/images/{}/tag", client::percent_encode_path(image)))
            .with("repo", target.familiar_name())
            .with("tag", target.tag().unwrap_or_default());
        context.engine.post_empty(route).await.with_context(|| format!("failed to tag {name}"))?;
    }
    Ok(())
}

async fn build_image(
    context: &mut Context,
    placement: &Placement,
    build: &Build,
    images: &BTreeMap<String, String>,
    style: Style,
    tag_mode: TagMode,
) -> Result<String> {
    let mut request = request(build.clone(), images)?;
    request.placement = placement.clone();
    if placement.is_restricted() || tag_mode == TagMode::Keep {
        request.outputs.names.clear();
        let needs_tag = |used: &UsedImage| used.context.is_none() && images.contains_key(&used.image);
        if let Some(UsedImage { image, context: _ }) = used_images(build)?.into_iter().find(needs_tag) {
            bail!("a stage or context has the name of the image {image}, which gets no tag: rename it");
        }
    }
    let id = build::run(context, &request, read_context(build)?, style).await?;
    id.context("the daemon has reported no image")
}

pub(crate) fn read_context(build: &Build) -> Result<BuildContext> {
    let text = build.dockerfile_inline.clone().map(String::into_bytes);
    let dockerfile = Some(if text.is_some() { "-".to_owned() } else { build.dockerfile.clone() });
    let mut files = match source(&build.context) {
        NamedContext::Directory(path) => BuildContext::read(path, dockerfile, text)?,
        NamedContext::Url(url) => BuildContext::remote(url, dockerfile, text),
    };
    if let Some(file) = &build.omitted_file {
        files.omit(file);
    }
    Ok(files)
}

/// An image that a build reads.
struct UsedImage {
    /// The name of the context that would replace it; `None` if that would also replace a stage.
    context: Option<String>,
    image: String,
}

fn used_images(build: &Build) -> Result<Vec<UsedImage>> {
    let mut named = Vec::new();
    if let Some(file) = read_context(build)?.parse() {
        for name in image_names::find(&file, build.target.as_deref(), &build.args) {
            let is_free = dockerfile::find_stage(&file.stages, name.trim_end_matches(":latest")).is_none()
                && !build.contexts.contains_key(&name);
            named.push((is_free.then(|| name.clone()), name));
        }
    }
    for (name, source) in &build.contexts {
        named.extend(
            source.strip_prefix("docker-image://").map(|image| (Some(name.clone()), image.to_owned())),
        );
    }
    let parse = |(context, name): (_, String)| {
        Some(UsedImage { context, image: name.parse::<Reference>().ok()?.familiar() })
    };
    Ok(named.into_iter().filter_map(parse).filter(|used| !build.names.contains(&used.image)).collect())
}

/// Moves builds behind those whose images their Dockerfiles name: they would get those of the previous deployment.
fn order(builds: &[Build]) -> Result<Vec<&Build>> {
    let mut pending = Vec::new();
    for build in builds {
        let used = used_images(build).with_context(|| format!("failed to build {}", build.names[0]))?;
        let mut needed: Vec<String> = used.into_iter().map(|used| used.image).collect();
        needed.extend(build.built_contexts.values().cloned());
        pending.push((build, needed));
    }
    let mut ordered: Vec<&Build> = Vec::new();
    while !pending.is_empty() {
        let unbuilt: BTreeSet<&String> = pending.iter().flat_map(|(build, _)| &build.names).collect();
        let ready = (0..pending.len()).filter(|at| !pending[*at].1.iter().any(|name| unbuilt.contains(name)));
        // Builds that share steps follow each other, so that no other changes their cache mounts in between.
        let ready =
            ready.min_by_key(|at| ordered.last().map(|last| &last.context) != Some(&pending[*at].0.context));
        let Some(ready) = ready else {
            let names: Vec<&str> = pending.iter().map(|(build, _)| build.names[0].as_str()).collect();
            bail!(
                "the builds of {} wait for each other's images: name an earlier image by another tag",
                names.join(", ")
            );
        };
        ordered.push(pending.remove(ready).0);
    }
    Ok(ordered)
}

fn source(text: &str) -> NamedContext {
    if Path::new(text).is_absolute() {
        NamedContext::Directory(text.into())
    } else {
        NamedContext::Url(text.into())
    }
}

fn request(mut build: Build, images: &BTreeMap<String, String>) -> Result<Request> {
    // A pull or a concurrent deployment can move the tag of an image that was just built.
    for UsedImage { context, image } in used_images(&build)? {
        if let Some(name) = context.filter(|_| images.contains_key(&image)) {
            build.built_contexts.entry(name).or_insert(image);
        }
    }
    let built = |(name, image): (String, String)| (name, format!("docker-image://{}", images[&image]));
    let contexts = build.contexts.into_iter().chain(build.built_contexts.into_iter().map(built));
    let cache_from: Result<Vec<_>> = build.cache_from.iter().map(|text| values::cache_images(text)).collect();
    Ok(Request {
        placement: Placement::default(),
        outputs: Outputs { names: build.names, is_pushed: false, exporters: Vec::new() },
        build_args: values::default_args().chain(build.args).collect(),
        labels: build.labels,
        target: build.target,
        platform: build.platform,
        no_cache: build.no_cache,
        no_cache_stages: build.no_cache_stages,
        cache_from: cache_from.context("`cache_from`")?.concat(),
        pull: build.pull,
        network: build.network,
        allows_host_network: build.allows_host_network,
        extra_hosts: build.extra_hosts,
        shm_size_bytes: build.shm_size_bytes,
        memory_bytes: None,
        ulimits: build.ulimits,
        cgroup_parent: None,
        secrets: build.secrets.into_iter().map(|(id, content)| (id, content.data)).collect(),
        ssh: build.ssh,
        contexts: contexts.map(|(name, text)| (name, source(&text))).collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(name: &str, base: &str, context: &str) -> Build {
        Build {
            names: vec![format!("{name}:1")],
            context: format!("https://example.com/{context}.git"),
            dockerfile_inline: Some(format!("FROM {base}:1")),
            ..Build::default()
        }
    }

    #[test]
    fn built_base_is_requested_by_its_digest() {
        let image = "base:1@digest".to_owned();

        let request = request(build("web", "base", "a"), &[("base:1".into(), image)].into()).unwrap();

        assert!(
            matches!(&request.contexts["base:1"], NamedContext::Url(url) if url == "docker-image://base:1@digest")
        );
    }

    #[test]
    fn builds_follow_their_bases_and_are_grouped_by_context() {
        let builds = [build("web", "base", "b"), build("base", "os", "a"), build("job", "os", "a")];

        let names: Vec<&str> = order(&builds).unwrap().iter().map(|build| &*build.names[0]).collect();

        assert_eq!(names, ["base:1", "job:1", "web:1"]);
    }

    #[test]
    fn cycle_of_builds_is_refused() {
        let error = order(&[build("a", "b", "a"), build("b", "a", "b")]).unwrap_err();

        assert!(error.to_string().contains("a:1, b:1 wait for each other"), "{error}");
    }
}
