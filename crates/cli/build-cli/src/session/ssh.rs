//! SSH agents. A build can list their keys and request signatures, but cannot change them.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::{Context as _, Result, bail};
use buildkit_wire::ssh::{CheckAgentRequest, ssh_server::Ssh};
use buildkit_wire::{BytesMessage, Empty, metadata};
use futures_util::TryStreamExt as _;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio_util::io::StreamReader;
use tonic::{Request, Response, Status, Streaming};

use super::{Replies, reply};

const DEFAULT_ID: &str = "default";
/// Limit for a message, as in OpenSSH.
const MESSAGE_BYTES_MAX: u32 = 256 << 10;
/// `SSH_AGENTC_REQUEST_IDENTITIES` and `SSH_AGENTC_SIGN_REQUEST`.
const ALLOWED_REQUESTS: [u8; 2] = [11, 13];
/// `SSH_AGENT_FAILURE`, with its length.
const FAILURE: [u8; 5] = [0, 0, 0, 1, 5];
/// Loads keys into a new agent, and ends it with the standard input, which closes however this process ends.
const KEY_LOADER: &str = r#"trap : INT TERM HUP; ssh-add -q -- "$@" && echo "$SSH_AUTH_SOCK" && read -r line; kill "$SSH_AGENT_PID""#;

/// The agents of a build, by id.
pub(super) struct Agents(BTreeMap<String, Agent>);

struct Agent {
    socket: PathBuf,
    _key_loader: Option<Child>,
}

impl Agents {
    /// As in docker, a context that is cloned over SSH uses the user's agent without `--ssh`.
    pub(super) async fn open(
        sources: &BTreeMap<String, Vec<PathBuf>>,
        context_url: Option<&str>,
    ) -> Result<Self> {
        let mut agents = BTreeMap::new();
        for (id, paths) in sources {
            agents.insert(
                id.clone(),
                Agent::open(paths).await.with_context(|| format!("open the SSH agent {id}"))?,
            );
        }
        if agents.is_empty()
            && context_url.is_some_and(|url| url.starts_with("ssh://") || url.starts_with("git@"))
        {
            agents.extend(Agent::open(&[]).await.map(|agent| (DEFAULT_ID.to_owned(), agent)));
        }
        Ok(Self(agents))
    }

    fn socket(&self, id: &str) -> Result<PathBuf, Status> {
        let agent = self.0.get(if id.is_empty() { DEFAULT_ID } else { id });
        // BuildKit's clients answer with this code.
        agent.map(|agent| agent.socket.clone()).ok_or_else(|| Status::unknown("no such SSH agent"))
    }
}

impl Agent {
    async fn open(paths: &[PathBuf]) -> Result<Self> {
        let is_socket = |path: &Path| path.metadata().is_ok_and(|metadata| metadata.file_type().is_socket());
        let socket = match paths {
            [] => {
                std::env::var_os("SSH_AUTH_SOCK").map(PathBuf::from).filter(|path| is_socket(path)).context(
                    "SSH_AUTH_SOCK names no socket: start ssh-agent, or name a key as in default=FILE",
                )?
            }
            [path] if is_socket(path) => path.clone(),
            keys => return Self::start(keys).await,
        };
        Ok(Self { socket, _key_loader: None })
    }

    /// Starts an agent of OpenSSH, which knows all types of keys and asks for passphrases.
    async fn start(keys: &[PathBuf]) -> Result<Self> {
        let mut command = Command::new("ssh-agent");
        command
            .args(["--", "sh", "-c", KEY_LOADER, "sh"])
            .args(keys)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut loader = command.spawn().context("files with keys need OpenSSH's ssh-agent")?;
        let output = BufReader::new(loader.stdout.take().expect("it is piped"));
        let socket = output.lines().next_line().await?.context("ssh-add cannot load the keys")?;
        Ok(Self { socket: socket.into(), _key_loader: Some(loader) })
    }
}

#[tonic::async_trait]
impl Ssh for Agents {
    type ForwardAgentStream = Replies<BytesMessage>;

    async fn check_agent(&self, request: Request<CheckAgentRequest>) -> Result<Response<Empty>, Status> {
        self.socket(&request.get_ref().id).map(|_| Response::new(Empty {}))
    }

    async fn forward_agent(
        &self,
        request: Request<Streaming<BytesMessage>>,
    ) -> Result<Response<Replies<BytesMessage>>, Status> {
        let socket = self.socket(&metadata::values(request.metadata(), metadata::SSH_ID).concat())?;
        let mut step =
            StreamReader::new(request.into_inner().map_ok(|message| message.data).map_err(io::Error::other));
        Ok(Response::new(reply(|outgoing| async move {
            let mut agent = UnixStream::connect(socket).await.context("connect to the SSH agent")?;
            while let Some(request) = read_message(&mut step).await? {
                let mut response = None;
                if request.get(size_of::<u32>()).is_some_and(|kind| ALLOWED_REQUESTS.contains(kind)) {
                    agent.write_all(&request).await?;
                    response = read_message(&mut agent).await?;
                }
                outgoing
                    .send(BytesMessage { data: response.unwrap_or_else(|| FAILURE.to_vec()).into() })
                    .await?;
            }
            Ok(())
        })))
    }
}

/// Returns a message with its length in front, or `None` at the end.
async fn read_message(input: &mut (impl AsyncRead + Unpin)) -> Result<Option<Vec<u8>>> {
    let length = match input.read_u32().await {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        result => result?,
    };
    if length > MESSAGE_BYTES_MAX {
        bail!("a message of the SSH agent is larger than {MESSAGE_BYTES_MAX} bytes");
    }
    let mut content = vec![0; length as usize];
    input.read_exact(&mut content).await?;
    Ok(Some([&length.to_be_bytes()[..], &content].concat()))
}
