//! The calls of the daemon to a client.

use builder::{Auth, FileFilter};
use buildkit_wire::files::CredentialsRequest;
use buildkit_wire::files::auth_client::AuthClient;
use buildkit_wire::files::file_send_client::FileSendClient;
use buildkit_wire::files::file_sync_client::FileSyncClient;
use buildkit_wire::secrets::GetSecretRequest;
use buildkit_wire::secrets::secrets_client::SecretsClient;
use buildkit_wire::ssh::CheckAgentRequest;
use buildkit_wire::ssh::ssh_client::SshClient;
use buildkit_wire::upload::upload_client::UploadClient;
use buildkit_wire::{Encoded, metadata};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use http::HeaderMap;
use tokio::io::AsyncRead;
use tokio::net::UnixStream;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Request, Response, Status};

use crate::Error;
use crate::transport::{self, Channel};

/// The host in the URL of a context on the client's standard input.
pub(crate) const UPLOAD_HOST: &str = "buildkit-session";
/// Capacity of the channel of packets to a client.
pub(crate) const PACKETS_MAX: usize = 64;
/// The limit of BuildKit.
const SECRET_BYTES_MAX: usize = 500 << 10;

/// The headers of the request that opens a session.
#[derive(Debug)]
pub struct SessionHeaders {
    pub(crate) id: String,
    pub(crate) shared_key: String,
}

impl SessionHeaders {
    /// Reads the headers, which must have an id.
    pub fn parse(headers: &HeaderMap) -> Result<Self, Error> {
        let text =
            |name| headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned());
        let id = text(metadata::SESSION_ID).filter(|id| !id.is_empty());
        Ok(Self {
            id: id.ok_or_else(|| Error::invalid(metadata::SESSION_ID, "", "a session needs a random id"))?,
            shared_key: text(metadata::SHARED_KEY).unwrap_or_default(),
        })
    }
}

/// A connection on which a client serves the daemon. Its calls have no deadline: a client may ask its user for a password.
#[derive(Clone)]
pub(crate) struct Session {
    pub channel: Channel,
    /// Equal for sessions that probably have the same directories.
    pub shared_key: String,
}

impl Session {
    /// Asks for the files of a directory. With `abort`, the transfer ends as if the client had disconnected.
    pub fn read_directory(
        &self,
        name: &str,
        filter: &FileFilter,
        abort: CancellationToken,
    ) -> file_sync::Connection {
        let (outgoing, packets) = mpsc::channel(PACKETS_MAX);
        let mut request = Request::new(ReceiverStream::new(packets));
        metadata::append(request.metadata_mut(), metadata::DIRECTORY, &[name]);
        metadata::append(request.metadata_mut(), metadata::FOLLOW_PATHS, &filter.follow_paths);
        metadata::append(request.metadata_mut(), metadata::EXCLUDE_PATTERNS, &filter.exclude_patterns);
        metadata::append(request.metadata_mut(), metadata::ACCEPTS_ZSTD, &["1"]);
        let mut client = self.channel.client(FileSyncClient::with_origin);
        let incoming = transport::responses(async move { client.diff_copy(request).await });
        file_sync::Connection::new(incoming.take_until(abort.cancelled_owned()), outgoing)
    }

    /// Reads the client's standard input.
    pub fn read_upload(&self, path: &str) -> impl AsyncRead + Send + Unpin + use<> {
        let mut request = Request::new(stream::empty());
        metadata::append(request.metadata_mut(), metadata::URL_HOST, &[UPLOAD_HOST]);
        metadata::append(request.metadata_mut(), metadata::URL_PATH, &[path]);
        let mut client = self.channel.client(UploadClient::with_origin);
        transport::reader(transport::responses(async move { client.pull(request).await }))
    }

    /// Sends the output of the exporter at a position, and returns the answers.
    pub fn send_output(
        &self,
        position: usize,
        messages: impl futures_util::Stream<Item = Encoded> + Send + 'static,
    ) -> BoxStream<'static, Result<Encoded, Error>> {
        let mut request = Request::new(messages);
        request.metadata_mut().insert(metadata::EXPORTER_ID, position.into());
        let mut client = self.channel.client(FileSendClient::with_origin);
        transport::responses(async move { client.diff_copy(request).await })
    }

    pub async fn secret(&self, id: &str) -> Result<Option<Vec<u8>>, Error> {
        let mut client = self.channel.client(SecretsClient::with_origin);
        let secret = optional(client.get_secret(GetSecretRequest { id: id.to_owned() }).await)?;
        secret.map(|secret| limit_secret(id, secret.data.into())).transpose()
    }

    pub async fn has_ssh_agent(&self, id: &str) -> Result<bool, Error> {
        let mut client = self.channel.client(SshClient::with_origin);
        match client.check_agent(CheckAgentRequest { id: id.to_owned() }).await {
            // The answer of buildx for a missing agent. With a source, it is an error of the connection instead.
            Err(status) if status.code() == Code::Unknown && std::error::Error::source(&status).is_none() => {
                Ok(false)
            }
            answer => Ok(optional(answer)?.is_some()),
        }
    }

    pub async fn forward_ssh_agent(&self, id: &str, connection: UnixStream) -> std::io::Result<()> {
        let (requests, mut answers) = connection.into_split();
        let mut agent = self.connect_ssh_agent(id, transport::messages(requests));
        tokio::io::copy(&mut agent, &mut answers).await.map(drop)
    }

    fn connect_ssh_agent<S>(&self, id: &str, requests: S) -> impl AsyncRead + Send + Unpin + use<S>
    where
        S: futures_util::Stream<Item = buildkit_wire::BytesMessage> + Send + 'static,
    {
        let mut request = Request::new(requests);
        metadata::append(request.metadata_mut(), metadata::SSH_ID, &[id]);
        let mut client = self.channel.client(SshClient::with_origin);
        transport::reader(transport::responses(async move { client.forward_agent(request).await }))
    }

    pub async fn credentials(&self, registry: &str) -> Result<Option<Auth>, Error> {
        let host = if registry == "docker.io" { "registry-1.docker.io" } else { registry };
        let mut client = self.channel.client(AuthClient::with_origin);
        let answer = optional(client.credentials(CredentialsRequest { host: host.to_owned() }).await)?;
        Ok(answer.filter(|answer| !answer.secret.is_empty()).map(|answer| {
            if answer.username.is_empty() {
                Auth { identity_token: answer.secret, ..Auth::default() }
            } else {
                Auth { username: answer.username, password: answer.secret, ..Auth::default() }
            }
        }))
    }
}

fn limit_secret(id: &str, value: Vec<u8>) -> Result<Vec<u8>, Error> {
    if value.len() > SECRET_BYTES_MAX {
        return Err(Error::invalid(
            "--secret",
            id,
            "it exceeds 500 KiB; use a bind mount of a named context",
        ));
    }
    Ok(value)
}

/// Returns `None` if the client lacks the object or the whole service.
fn optional<T>(answer: Result<Response<T>, Status>) -> Result<Option<T>, Error> {
    match answer {
        Ok(response) => Ok(Some(response.into_inner())),
        Err(status) if matches!(status.code(), Code::NotFound | Code::Unimplemented) => Ok(None),
        Err(status) => Err(status.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_limited_in_size() {
        assert!(limit_secret("key", vec![0; 512_000]).is_ok());
        assert!(limit_secret("key", vec![0; 512_001]).unwrap_err().message().contains("500 KiB"));
    }
}
