//! Requests to the dockerd of this host.
//!
//! They use HTTP/1.0, so that a body is simply the rest of the connection. JSON and image archives reveal a truncation
//! themselves. Paths have no API version, since there is none that all releases of Docker accept.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use docker_host::DockerHost;
use engine_json::Labels;
use engine_json::import::Container;
use serde_json::{Value, json};

use crate::Error;

const TIMEOUT: Duration = Duration::from_secs(30);
/// dockerd writes a whole image to its disk before it responds.
const ARCHIVE_TIMEOUT: Duration = Duration::from_secs(3600);

/// A running dockerd.
pub(crate) struct Dockerd {
    socket: PathBuf,
    pub data_root: PathBuf,
}

impl Dockerd {
    pub fn find() -> Result<Self, Error> {
        let DockerHost { socket, data_root, is_running, .. } = DockerHost::find().ok_or(Error::NoDockerd)?;
        if is_running { Ok(Self { socket, data_root }) } else { Err(Error::NotRunning) }
    }

    pub fn node_id(&self) -> Result<String, Error> {
        Ok(text(&self.get("/info")?["Swarm"]["NodeID"]).to_owned())
    }

    /// Returns the containers that have not exited.
    pub fn containers(&self) -> Result<Vec<Container>, Error> {
        self.containers_in(|state| !matches!(state, "exited" | "removing" | "dead"))
    }

    pub fn exited_containers(&self) -> Result<Vec<Container>, Error> {
        self.containers_in(|state| matches!(state, "exited" | "dead"))
    }

    fn containers_in(&self, is_selected: fn(&str) -> bool) -> Result<Vec<Container>, Error> {
        let all = self.get("/containers/json?all=1")?;
        let describe = |container: &Value| Container {
            name: text(&container["Names"][0]).trim_start_matches('/').to_owned(),
            service_id: text(&container["Labels"]["com.docker.swarm.service.id"]).to_owned(),
            image_id: text(&container["ImageID"]).to_owned(),
            started: container["State"] != "created",
            volumes: items(&container["Mounts"])
                .filter_map(|mount| Some(mount["Name"].as_str()?.to_owned()))
                .collect(),
        };
        Ok(items(&all).filter(|container| is_selected(text(&container["State"]))).map(describe).collect())
    }

    /// Returns the ids of the images by tag, and all their ids and manifest digests.
    pub fn images(&self) -> Result<(BTreeMap<String, String>, Vec<String>), Error> {
        let (mut tags, mut digests) = (BTreeMap::new(), Vec::new());
        for image in items(&self.get("/images/json")?) {
            let id = text(&image["Id"]);
            tags.extend(items(&image["RepoTags"]).map(|tag| (text(tag).into(), id.into())));
            let manifests =
                items(&image["RepoDigests"]).filter_map(|name| Some(text(name).split_once('@')?.1));
            digests.extend(manifests.chain([id]).map(str::to_owned));
        }
        Ok((tags, digests))
    }

    /// Returns an object, or null if it does not exist.
    pub fn get(&self, path: &str) -> Result<Value, Error> {
        let read = || self.send("GET", path, "", TIMEOUT)?.map_or(Ok(Value::Null), read_json);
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
            _ => Err(io::Error::other(text(&read_json(stream)?["message"]))),
        }
    }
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

fn read_json(stream: UnixStream) -> io::Result<Value> {
    Ok(io::read_to_string(stream)?.parse()?)
}

pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().map_or(&[][..], Vec::as_slice).iter()
}

pub(crate) fn text_map(value: &Value) -> Labels {
    let mut map = Labels::new();
    map.extend(
        value.as_object().into_iter().flatten().map(|(key, value)| (key.clone(), text(value).to_owned())),
    );
    map
}
