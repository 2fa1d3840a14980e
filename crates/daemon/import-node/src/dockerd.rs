//! Requests to the dockerd of this host.
//!
//! They use HTTP/1.0, so that a body is simply the rest of the connection. JSON and image archives reveal a truncation
//! themselves. Paths have no API version, since there is none that all releases of Docker accept.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use docker_host::DockerHost;
use engine_json::Labels;
use engine_json::import::Container;
use image::Digest;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::Error;
use crate::response::{ContainerSummary, DockerContainer, Failure, ImageContent, ImageSummary, System};

const TIMEOUT: Duration = Duration::from_secs(30);
/// dockerd writes a whole image to its disk before it responds.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3600);

/// A running dockerd.
pub(crate) struct Dockerd {
    pub socket: PathBuf,
    pub data_root: PathBuf,
}

impl Dockerd {
    pub fn find() -> Result<Self, Error> {
        let DockerHost { socket, data_root, is_running, .. } = DockerHost::find().ok_or(Error::NoDockerd)?;
        if is_running { Ok(Self { socket, data_root }) } else { Err(Error::NotRunning) }
    }

    pub fn node_id(&self) -> Result<String, Error> {
        Ok(self.get::<System>("/info")?.unwrap_or_default().swarm.node_id)
    }

    /// Returns the containers that have not exited.
    pub fn containers(&self) -> Result<Vec<Container>, Error> {
        self.containers_in(|state| !matches!(state, "exited" | "removing" | "dead"))
    }

    pub fn exited_containers(&self) -> Result<Vec<Container>, Error> {
        self.containers_in(|state| matches!(state, "exited" | "dead"))
    }

    fn containers_in(&self, is_selected: fn(&str) -> bool) -> Result<Vec<Container>, Error> {
        let all: Vec<ContainerSummary> = self.get("/containers/json?all=1")?.unwrap_or_default();
        let describe = |mut container: ContainerSummary| Container {
            name: container.names.first().map_or("", |name| name.trim_start_matches('/')).to_owned(),
            service_id: container.labels.remove("com.docker.swarm.service.id").unwrap_or_default(),
            image_id: container.image_id,
            started: container.state != "created",
            volumes: container.mounts.into_iter().filter_map(|mount| mount.name).collect(),
        };
        Ok(all.into_iter().filter(|container| is_selected(&container.state)).map(describe).collect())
    }

    /// Adds the images to a description that has the containers.
    pub fn add_images(&self, found: &mut engine_json::import::Dockerd) -> Result<(), Error> {
        let images: Vec<ImageSummary> = self.get("/images/json?manifests=1")?.unwrap_or_default();
        for image in &images {
            found.tags.extend(image.repo_tags.iter().map(|tag| (tag.clone(), image.id.clone())));
            let manifests = image.repo_digests.iter().filter_map(|name| Some(name.split_once('@')?.1));
            found.digests.extend(manifests.chain([image.id.as_str()]).map(str::to_owned));
        }
        // In containerd's image store, an unchanged build replaces an image by one with another id and the same manifest.
        for task in found.containers.iter_mut().filter(|container| !container.service_id.is_empty()) {
            if images.iter().all(|image| image.id != task.image_id)
                && let Ok(Some(container)) =
                    self.get::<DockerContainer>(&format!("/containers/{}/json", task.name))
                && let Some(id) = image_with_manifest_of(&container, &images)
            {
                task.image_id = id;
            }
        }
        found.image_contents = self.image_contents(&images, &found.containers);
        Ok(())
    }

    /// Identifies the images of tasks, and those with the same build time, which a build from the cache keeps.
    fn image_contents(&self, images: &[ImageSummary], containers: &[Container]) -> BTreeMap<String, String> {
        let tasks = containers.iter().filter(|container| !container.service_id.is_empty());
        let mut ids: BTreeSet<&String> = tasks.map(|task| &task.image_id).collect();
        let times: BTreeSet<i64> =
            images.iter().filter(|image| ids.contains(&image.id)).map(|image| image.created).collect();
        ids.extend(images.iter().filter(|image| times.contains(&image.created)).map(|image| &image.id));
        let identify = |id: &String| {
            // An image that cannot be inspected counts as different from all others.
            let ImageContent { architecture, config, root_fs } =
                self.get::<ImageContent>(&format!("/images/{id}/json")).ok()??;
            let digest = Digest::of(format!("{architecture}{config}{root_fs}").as_bytes());
            (!architecture.is_empty()).then(|| (id.clone(), digest.to_string()))
        };
        ids.into_iter().filter_map(identify).collect()
    }

    /// Returns an object, or `None` if it does not exist.
    pub fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, Error> {
        let read = || self.send("GET", path, "", TIMEOUT)?.map(read_json::<T>).transpose();
        read().map_err(Error::request(path))
    }

    pub fn create_volume(&self, name: &str, labels: &Labels) -> Result<(), Error> {
        let (path, body) = ("/volumes/create", json!({"Name": name, "Labels": labels}).to_string());
        self.send("POST", path, &body, TIMEOUT).map(drop).map_err(Error::request(path))
    }

    /// Returns the archive of an image, without its names.
    pub fn save_image(&self, id: &str) -> Result<tokio::net::UnixStream, Error> {
        let path = format!("/images/{id}/get");
        let open = || {
            let stream = self.send("GET", &path, "", ARCHIVE_TIMEOUT)?.ok_or(io::ErrorKind::NotFound)?;
            stream.set_nonblocking(true)?;
            tokio::net::UnixStream::from_std(stream)
        };
        open().map_err(Error::request(&path))
    }

    /// Returns the body of a successful response, or `None` for the status 404.
    fn send(
        &self,
        method: &str,
        path: &str,
        body: &str,
        timeout: Duration,
    ) -> io::Result<Option<UnixStream>> {
        let mut stream = UnixStream::connect(&self.socket)?;
        stream.set_read_timeout(Some(timeout))?;
        let headers = format!("Content-Type: application/json\r\nContent-Length: {}", body.len());
        stream.write_all(format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())?;
        match read_status(&mut stream)? {
            Some(200..300) => Ok(Some(stream)),
            Some(404) => Ok(None),
            _ => Err(io::Error::other(read_json::<Failure>(stream)?.message)),
        }
    }
}

/// Returns the id of an image that has the manifest from which a container was created.
fn image_with_manifest_of(container: &DockerContainer, images: &[ImageSummary]) -> Option<String> {
    let digest = &container.image_manifest_descriptor.as_ref()?.digest;
    let image = images.iter().find(|image| image.manifests.iter().any(|manifest| manifest.id == *digest))?;
    Some(image.id.clone())
}

/// Reads the head of a response, and nothing of its body.
fn read_status(stream: &mut UnixStream) -> io::Result<Option<u16>> {
    let (mut head, mut byte) = (Vec::new(), [0]);
    while !head.ends_with(b"\r\n\r\n") {
        stream.read_exact(&mut byte).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
            _ => error,
        })?;
        head.extend(byte);
    }
    let mut headers = [httparse::EMPTY_HEADER; 64];
    let mut response = httparse::Response::new(&mut headers);
    response.parse(&head).map_err(io::Error::other)?;
    Ok(response.code)
}

fn read_json<T: DeserializeOwned>(stream: UnixStream) -> io::Result<T> {
    engine_json::decode(io::read_to_string(stream)?.as_bytes()).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rebuilt_image_is_found_by_the_manifest_of_a_container() {
        let images =
            json!([{"Id": "other"}, {"Id": "rebuilt", "Manifests": [{"ID": "attestation"}, {"ID": "same"}]}]);
        let images: Vec<ImageSummary> = engine_json::decode(images.to_string().as_bytes()).unwrap();
        for (response, expected) in [
            (r#"{"ImageManifestDescriptor": {"digest": "same"}}"#, Some("rebuilt")),
            (r#"{"ImageManifestDescriptor": {"digest": "changed"}}"#, None),
            ("{}", None),
        ] {
            let container: DockerContainer = engine_json::decode(response.as_bytes()).unwrap();

            assert_eq!(image_with_manifest_of(&container, &images).as_deref(), expected, "{response}");
        }
    }
}
