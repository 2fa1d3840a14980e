//! Copying an image from dockerd, with the digests to which Swarm has pinned its services.

use std::pin::Pin;
use std::time::Duration;

use engine_json::{RegistryAuth, Time};
use image::{Auth, Digest, Image, ImageStore, Platform, ProgressReporter, Reference};
use tokio::runtime::Handle;
use tokio_util::io::InspectReader;

use crate::Error;
use crate::dockerd::Dockerd;
use crate::progress::Reporter;
use crate::response::DockerImage;

/// How long a deployment waits for dockerd.
const WARNING_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a warning if dockerd has a later build of a tag than the image on this node to which the tag was resolved.
pub async fn newer_image_warning(
    images: &ImageStore,
    name: &str,
    resolved: Option<Digest>,
) -> Option<String> {
    compare_builds(images, name, resolved, Dockerd::find).await
}

async fn compare_builds(
    images: &ImageStore,
    name: &str,
    resolved: Option<Digest>,
    find: impl FnOnce() -> Result<Dockerd, Error> + Send + 'static,
) -> Option<String> {
    let name = name.parse::<Reference>().ok().filter(|name| name.digest().is_none())?;
    let tag = name.familiar();
    let own = match resolved {
        Some(digest) => {
            images.find(&name.by_digest(digest).familiar()).or_else(|| images.find(&digest.to_string()))?
        }
        None => images.find(&tag)?,
    };
    let path = format!("/images/{tag}/json");
    let request = blocking_task::spawn_blocking(move || find().ok()?.get::<DockerImage>(&path).ok()?);
    let in_docker = tokio::time::timeout(WARNING_TIMEOUT, request).await.ok()?.ok()??;
    (time(&in_docker.created) > time(&own.created)).then(|| {
        format!(
            "dockerd has a newer image {tag}, which Drover does not use: run `docker save {tag} | drover load`"
        )
    })
}

/// Adds Drover's tags, and its copies of dockerd's images, to a description that has the digests of these.
pub(crate) fn add_drover_images(images: &ImageStore, found: &mut engine_json::import::Dockerd) {
    for image in images.list() {
        let id = image.id.to_string();
        let manifests = image.repo_digests.iter().filter_map(|name| Some(name.split_once('@')?.1));
        for digest in manifests.chain([id.as_str()]) {
            if found.digests.iter().any(|known| known == digest) {
                found.copied_images.insert(digest.to_owned(), id.clone());
            }
        }
        found.drover_tags.extend(image.repo_tags.into_iter().map(|tag| (tag, id.clone())));
    }
}

/// Makes an image available on this node under the name that a service has for it. Returns its id.
pub(crate) fn import(
    images: &ImageStore,
    name: &Reference,
    id: Option<Digest>,
    credentials: &[RegistryAuth],
    reporter: Reporter,
) -> Result<Digest, Error> {
    let lookup = name.digest().map_or_else(|| name.familiar(), |digest| name.by_digest(digest).familiar());
    let present = images.find(&lookup).map(|image| image.id);
    // Unlike a digest, a tag may stand for another image here.
    let present = present.filter(|present| name.digest().is_some() || id.is_none_or(|id| id == *present));
    match Dockerd::find() {
        Ok(dockerd) => {
            let mut original = dockerd.get::<DockerImage>(&format!("/images/{lookup}/json"))?;
            // In containerd's image store, an image whose tag has moved has no name, and the digest as its id.
            if original.is_none()
                && let Some(digest) = name.digest()
            {
                original = dockerd.get(&format!("/images/{digest}/json"))?;
            }
            if let Some(original) = original {
                return block_on(Box::pin(copy(images, name, &dockerd, &original, credentials, reporter)));
            }
        }
        Err(error) if present.or(id).is_none() => return Err(error),
        Err(_) => {}
    }
    match (present, id) {
        (Some(present), _) => Ok(present),
        (None, Some(id)) => block_on(Box::pin(fetch_from_nodes(images, name, id))),
        (None, None) => Err(not_found(name)),
    }
}

async fn copy(
    images: &ImageStore,
    name: &Reference,
    dockerd: &Dockerd,
    original: &DockerImage,
    credentials: &[RegistryAuth],
    mut reporter: Reporter,
) -> Result<Digest, Error> {
    let references =
        |names: &[String]| -> Vec<Reference> { names.iter().filter_map(|name| name.parse().ok()).collect() };
    // With containerd's image store, dockerd's id is the digest of a manifest, and differs from ours.
    let mut identifiers = [&original.id].into_iter().chain(&original.repo_digests);
    let id = match identifiers.find_map(|identifier| images.find(identifier)) {
        Some(image) => image.id,
        None => {
            let archive = dockerd.save_image(&original.id)?;
            let archive = InspectReader::new(archive, move |bytes: &[u8]| reporter.add_bytes(bytes.len()));
            let loaded = images.load(archive, &ProgressReporter::none()).await;
            match (loaded, original.id.parse::<Digest>()) {
                // containerd's image store omits a layer that it has received in another compression.
                (Err(image::Error::Archive(defect)), Ok(manifest)) => {
                    let pulled = fetch_from_registry(images, &name.by_digest(manifest), credentials).await;
                    pulled.map_err(|error| Error::UnusableArchive {
                        defect: defect.to_string(),
                        source: Box::new(error),
                    })?
                }
                (loaded, _) => loaded?.first().ok_or_else(|| not_found(name))?.id,
            }
        }
    };
    let mut digests = references(&original.repo_digests);
    digests.push(name.clone());
    let manifest = original.id.parse::<Digest>().ok().filter(|digest| *digest != id);
    digests.extend(manifest.map(|digest| name.by_digest(digest)));
    images.record_digests(id, digests).await?;
    let is_requested = |tag: &Reference| tag.is_same_repository(name) && tag.tag() == name.tag();
    // A repeated import must not undo a later build or pull.
    let is_outdated = |image: Image| image.id != id && !is_built_later(&image.created, &original.created);
    if let Some(tag) = references(&original.repo_tags).into_iter().find(is_requested)
        && images.find(&tag.to_string()).is_none_or(is_outdated)
    {
        images.tag(&id.to_string(), &tag).await?;
    }
    Ok(id)
}

/// Pulls an image without changing a tag. Returns its id.
pub(crate) fn pull(
    images: &ImageStore,
    name: &Reference,
    credentials: &[RegistryAuth],
) -> Result<Digest, Error> {
    block_on(Box::pin(fetch_from_registry(images, name, credentials)))
}

/// Tries each of the credentials, and then none. The error is that of the first attempt.
async fn fetch_from_registry(
    images: &ImageStore,
    name: &Reference,
    credentials: &[RegistryAuth],
) -> Result<Digest, Error> {
    let logins = credentials.iter().filter(|auth| !auth.is_anonymous()).map(|auth| Auth {
        username: auth.username.clone(),
        password: auth.password.clone(),
        identity_token: auth.identitytoken.clone(),
        registry_token: auth.registrytoken.clone(),
    });
    let mut failure = None;
    for auth in logins.map(Some).chain([None]) {
        match images.pull_untagged(name, auth.as_ref(), None, &ProgressReporter::none()).await {
            Ok(image) => return Ok(image.id),
            Err(error) => failure = failure.or(Some(error)),
        }
    }
    Err(failure.map_or_else(|| not_found(name), Error::Image))
}

fn is_built_later(in_drover: &str, in_docker: &str) -> bool {
    time(in_drover) > time(in_docker)
}

async fn fetch_from_nodes(images: &ImageStore, name: &Reference, id: Digest) -> Result<Digest, Error> {
    let (by_id, platform) = (name.by_digest(id), Platform::host());
    let id = match images.pull_untagged(&by_id, None, Some(&platform), &ProgressReporter::none()).await {
        Err(image::Error::PlatformMismatch { .. }) => return Err(not_found(name)),
        pulled => pulled?.id,
    };
    images.record_digests(id, vec![name.clone()]).await?;
    Ok(id)
}

fn block_on(future: Pin<Box<dyn Future<Output = Result<Digest, Error>> + '_>>) -> Result<Digest, Error> {
    Handle::current().block_on(future)
}

fn time(text: &str) -> Time {
    text.parse().unwrap_or_default()
}

fn not_found(name: &Reference) -> Error {
    Error::NotFound { kind: "image", name: name.familiar() }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Read, Write};
    use std::net::TcpListener;
    use std::os::unix::net::UnixListener;
    use std::path::Path;
    use std::thread;

    use serde_json::json;

    use super::*;

    const EMPTY_ARCHIVE: &[u8] = &[0; 1024];

    /// Answers a request with the file that has the last part of its path as its name.
    fn respond(stream: impl Read + Write, files: &[(String, Vec<u8>)]) {
        let (mut stream, mut head) = (BufReader::new(stream), String::new());
        // Anything else is a TLS handshake.
        if !stream.fill_buf().is_ok_and(|start| start.starts_with(b"G")) {
            return;
        }
        while !head.ends_with("\r\n\r\n") && stream.read_line(&mut head).is_ok_and(|count| count > 0) {}
        let file = files.iter().find(|(name, _)| head.contains(&format!("/{name} HTTP")));
        let (status, body) = file.map_or((404, Vec::new()), |(_, body)| (200, body.clone()));
        let head =
            format!("HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}\r\n\r\n", body.len());
        let _closed = stream.get_mut().write_all(&[head.into_bytes(), body].concat());
    }

    fn fake_dockerd(socket: &Path, name: &str, body: &[u8]) -> Dockerd {
        let listener = UnixListener::bind(socket).expect("the path is free");
        let files = [(name.to_owned(), body.to_vec())];
        thread::spawn(move || listener.incoming().flatten().for_each(|stream| respond(stream, &files)));
        Dockerd { socket: socket.to_owned(), data_root: socket.with_extension("data") }
    }

    /// Serves an image of 2024. Returns a tag of its repository, and the digest of its manifest.
    fn fake_registry() -> (Reference, Digest) {
        let describe = |kind: &str, content: &[u8]| {
            let media_type = format!("application/vnd.oci.image.{kind}");
            json!({"mediaType": media_type, "digest": Digest::of(content), "size": content.len()})
        };
        let config = json!({
            "architecture": Platform::host().architecture, "os": "linux", "created": "2024-01-01T00:00:00Z",
            "config": {}, "rootfs": {"type": "layers", "diff_ids": [Digest::of(EMPTY_ARCHIVE)]},
        })
        .to_string();
        let manifest = json!({
            "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": describe("config.v1+json", config.as_bytes()), "layers": [describe("layer.v1.tar", EMPTY_ARCHIVE)],
        })
        .to_string();
        let blobs = [config.as_bytes(), manifest.as_bytes(), EMPTY_ARCHIVE];
        let mut files = vec![(String::new(), Vec::new())];
        files.extend(blobs.map(|blob| (Digest::of(blob).to_string(), blob.to_vec())));
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
        let name = format!("{}/web:1", listener.local_addr().expect("it is bound"));
        thread::spawn(move || listener.incoming().flatten().for_each(|stream| respond(stream, &files)));
        (name.parse().expect("the name is valid"), Digest::of(manifest.as_bytes()))
    }

    async fn open_store(directory: &Path) -> ImageStore {
        let config = image::Config { root: directory.join("images"), ..image::Config::default() };
        ImageStore::open(config).await.expect("the directory is writable")
    }

    #[tokio::test]
    async fn image_that_dockerd_cannot_export_is_pulled_by_its_digest() {
        let (directory, (name, manifest)) = (tempfile::tempdir().unwrap(), fake_registry());
        let images = open_store(directory.path()).await;
        let dockerd = fake_dockerd(&directory.path().join("socket"), "get", EMPTY_ARCHIVE);
        let reporter = || Reporter::new("web", tokio::sync::mpsc::channel(1).0);
        let [unknown, pushed] = [Digest::of(b"unknown"), manifest].map(|id| DockerImage {
            id: id.to_string(),
            repo_tags: vec![name.familiar()],
            ..DockerImage::default()
        });

        let failed = Box::pin(copy(&images, &name, &dockerd, &unknown, &[], reporter())).await;
        let id = Box::pin(copy(&images, &name, &dockerd, &pushed, &[], reporter())).await.unwrap();

        assert!(matches!(failed, Err(Error::UnusableArchive { .. })), "{failed:?}");
        assert_eq!(images.find(&name.familiar()).unwrap().id, id);
    }

    #[tokio::test]
    async fn only_a_later_build_in_dockerd_causes_a_warning() {
        let (directory, (name, manifest)) = (tempfile::tempdir().unwrap(), fake_registry());
        let images = open_store(directory.path()).await;
        Box::pin(fetch_from_registry(&images, &name.by_digest(manifest), &[])).await.unwrap();

        for (year, expected) in [("2023", None), ("2024", None), ("2025", Some(true))] {
            let body = json!({"Created": format!("{year}-01-01T00:00:00Z")}).to_string();
            let dockerd = fake_dockerd(&directory.path().join(year), "json", body.as_bytes());

            let warning =
                compare_builds(&images, &name.familiar(), Some(manifest), move || Ok(dockerd)).await;

            assert_eq!(warning.map(|text| text.contains("| drover load")), expected, "{year}");
        }
    }

    #[test]
    fn build_times_are_compared_as_instants() {
        for (in_drover, is_later) in [
            ("2024-01-01T12:00:01Z", true),
            ("2024-01-01T11:00:00-02:00", true),
            ("2024-01-01T12:00:00Z", false),
            ("", false),
        ] {
            assert_eq!(is_built_later(in_drover, "2024-01-01T12:00:00Z"), is_later, "{in_drover}");
        }
    }
}
