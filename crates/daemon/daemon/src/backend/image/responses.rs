//! Images as JSON of the Engine API.

use ::image::{Image, ImageStore, ImageUse, Platform, Usage};
use docker_api::{ApiError, Status};
use engine::{descriptor_json, manifest_descriptor, platform_json};
use engine_json as json;
use engine_json::container::Summary;
use jiff::Timestamp;

use super::{credentials, image_error, parse};

/// Returns the images, newest first, with their shared sizes and manifests.
pub fn list(images: &ImageStore, uses: &[ImageUse]) -> Vec<json::ImageSummary> {
    let (usage, parents) = (images.usage(), images.parents());
    newest_first(images, |image| json::ImageSummary {
        containers: size(uses.iter().filter(|user| user.image == image.id).count() as u64),
        parent_id: parents.get(&image.id).map(ToString::to_string).unwrap_or_default(),
        descriptor: target_descriptor(images, image),
        manifests: manifests(images, image, uses),
        ..summary(images, image, &usage)
    })
}

/// Returns the images, newest first, with their shared sizes and the number of containers that use them.
pub fn list_with_usage(
    images: &ImageStore,
    usage: &Usage,
    containers: &[Summary],
) -> Vec<json::ImageSummary> {
    newest_first(images, |image| {
        let summary = summary(images, image, usage);
        let users = containers.iter().filter(|container| container.image_id == summary.id).count();
        json::ImageSummary { containers: i64::try_from(users).unwrap_or(i64::MAX), ..summary }
    })
}

fn newest_first(
    images: &ImageStore,
    describe: impl Fn(&Image) -> json::ImageSummary,
) -> Vec<json::ImageSummary> {
    let mut summaries: Vec<json::ImageSummary> = images.list().iter().map(describe).collect();
    summaries.sort_by_key(|image| std::cmp::Reverse(image.created));
    summaries
}

fn summary(images: &ImageStore, image: &Image, usage: &Usage) -> json::ImageSummary {
    json::ImageSummary {
        containers: -1,
        created: created(&program_time(images, image).unwrap_or_else(|| image.created.clone())),
        id: image.id.to_string(),
        labels: (!image.config.labels.is_empty()).then(|| image.config.labels.clone()),
        repo_digests: image.repo_digests.clone(),
        repo_tags: image.repo_tags.clone(),
        shared_size: size(usage.images.get(&image.id).map_or(0, |usage| usage.shared_bytes)),
        size: size(image.size_bytes),
        ..json::ImageSummary::default()
    }
}

/// Returns the time that is shown for the embedded image, in RFC 3339; `None` for other images.
fn program_time(images: &ImageStore, image: &Image) -> Option<String> {
    let modified = Timestamp::from_nanosecond(images.embedded_modified_ns(image.id)?);
    Some(modified.ok()?.to_string())
}

/// Describes the index or manifest to which the names of an image refer.
fn target_descriptor(images: &ImageStore, image: &Image) -> Option<json::Descriptor> {
    images.pulled_descriptor(image).or_else(|| images.manifest_descriptor(image)).map(descriptor_json)
}

/// Returns the manifests whose content is on this host: that of one platform.
fn manifests(images: &ImageStore, image: &Image, uses: &[ImageUse]) -> Vec<json::ImageManifest> {
    let Some(descriptor) = manifest_descriptor(images, image) else { return Vec::new() };
    let users = uses.iter().filter(|user| user.image == image.id).map(|user| user.container.clone());
    let unpacked = size(image.size_bytes);
    vec![json::ImageManifest {
        id: descriptor.digest.clone(),
        available: true,
        size: json::ManifestSize {
            content: images.packed_bytes(image).map_or(0, size).saturating_add(descriptor.size),
            total: unpacked.saturating_add(descriptor.size),
        },
        kind: "image".to_owned(),
        image_data: json::ManifestImage {
            platform: platform_json(&image.platform),
            containers: users.collect(),
            size: json::UnpackedSize { unpacked },
        },
        descriptor,
    }]
}

fn created(text: &str) -> i64 {
    text.parse().map_or(0, Timestamp::as_second)
}

fn size(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Returns the details of an image, with its manifests.
pub fn inspect(images: &ImageStore, name: &str, uses: &[ImageUse]) -> Result<json::ImageInspect, ApiError> {
    let image = images.inspect(name).map_err(|error| image_error(&error))?;
    let keys = |keys: &[String]| keys.iter().map(|key| (key.clone(), json::EmptyObject {})).collect();
    let config = json::ImageConfig {
        user: image.config.user.clone(),
        exposed_ports: keys(&image.config.exposed_ports),
        env: image.config.env.clone(),
        entrypoint: image.config.entrypoint.clone(),
        cmd: image.config.cmd.clone(),
        healthcheck: image.config.healthcheck.as_ref().map(healthcheck),
        volumes: keys(&image.config.volumes),
        working_dir: image.config.working_dir.clone(),
        labels: (!image.config.labels.is_empty()).then(|| image.config.labels.clone()),
        stop_signal: image.config.stop_signal.clone(),
        shell: image.config.shell.clone(),
        on_build: image.config.on_build.clone(),
    };
    let tagged_at = image.tagged_at.and_then(|time| Some(Timestamp::try_from(time).ok()?.to_string()));
    Ok(json::ImageInspect {
        id: image.id.to_string(),
        repo_tags: image.repo_tags.clone(),
        repo_digests: image.repo_digests.clone(),
        parent: images.parents().get(&image.id).map(ToString::to_string).unwrap_or_default(),
        comment: image.comment.clone(),
        created: program_time(images, &image).unwrap_or_else(|| image.created.clone()),
        docker_version: image.docker_version.clone(),
        author: image.author.clone(),
        config: Some(config),
        architecture: image.platform.architecture.clone(),
        variant: image.platform.variant.clone().unwrap_or_default(),
        os: image.platform.os.clone(),
        size: size(image.size_bytes),
        graph_driver: json::GraphDriver::overlay(&image.layers),
        root_fs: json::RootFs {
            layers: image.diff_ids.iter().map(ToString::to_string).collect(),
            ..json::RootFs::default()
        },
        metadata: tagged_at.map(|time| ("LastTagTime".to_owned(), time)).into_iter().collect(),
        descriptor: target_descriptor(images, &image),
        manifests: manifests(images, &image, uses),
        ..json::ImageInspect::default()
    })
}

fn healthcheck(check: &::image::Healthcheck) -> json::Healthcheck {
    let ::image::Healthcheck { test, interval, timeout, start_period, start_interval, retries } =
        check.clone();
    json::Healthcheck { test, interval, timeout, start_period, start_interval, retries }
}

/// Returns the build history of an image, last step first.
pub fn history(images: &ImageStore, name: &str) -> Result<Vec<json::ImageHistory>, ApiError> {
    let image = images.inspect(name).map_err(|error| image_error(&error))?;
    let program_time = program_time(images, &image);
    let mut sizes = image.layer_sizes_bytes.iter().rev().copied();
    let steps = image.history.iter().rev().enumerate().map(|(index, step)| json::ImageHistory {
        comment: step.comment.clone(),
        created: created(program_time.as_ref().unwrap_or(&step.created)),
        created_by: step.created_by.clone(),
        id: if index == 0 { image.id.to_string() } else { "<missing>".into() },
        size: if step.empty_layer { 0 } else { sizes.next().map_or(0, size) },
        tags: (index == 0).then(|| image.repo_tags.clone()),
    });
    Ok(steps.collect())
}

/// Returns the digest that an image is pinned to: that of its registry or, for an image that never was in a registry,
/// its id, by which nodes that have the image find it.
pub async fn distribution(
    images: &ImageStore,
    reference: &str,
    auth: json::RegistryAuth,
) -> Result<json::Distribution, ApiError> {
    if let Some(image) = images.find(reference)
        && image.repo_digests.is_empty()
        && !parse(reference).is_ok_and(|name| images.has_tag(&name))
    {
        return Ok(distribution_response(
            "application/vnd.oci.image.config.v1+json",
            image.id,
            image.size_bytes,
            [image.platform],
        ));
    }
    let name = parse(reference)?;
    let manifest = images.inspect_distribution(&name, credentials(&auth).as_ref()).await;
    let manifest = manifest.map_err(|error| distribution_error(name.registry(), &error))?;
    Ok(distribution_response(&manifest.media_type, manifest.digest, manifest.size_bytes, manifest.platforms))
}

/// Reports a refusal apart from a missing tag, except on Docker Hub, which also refuses repositories that do not exist.
fn distribution_error(registry: &str, error: &::image::Error) -> ApiError {
    let cause = if let ::image::Error::UnresolvedTag { source, .. } = error { &**source } else { error };
    if cause.is_refusal() && registry != "docker.io" {
        return ApiError::new(Status::Unauthorized, error.error_chain());
    }
    image_error(error)
}

fn distribution_response(
    media_type: &str,
    digest: ::image::Digest,
    size_bytes: u64,
    platforms: impl IntoIterator<Item = Platform>,
) -> json::Distribution {
    json::Distribution {
        descriptor: descriptor_json(::image::Descriptor::new(media_type, digest, size_bytes)),
        platforms: platforms.into_iter().map(|platform| platform_json(&platform)).collect(),
        warning: None,
    }
}
