//! Connections through the system's `ssh`, with one login for each host.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::process::{Child, ChildStderr, Command};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::cleanup::{Cleanup, SocketDirectory};
use crate::connection::CONNECT_TIMEOUT;
use crate::multiplex::{ACCEPTANCE, Multiplexer, OFFER};
use crate::{Connection, Console, SshHost};

/// ssh stays in the foreground for its prompts, but Ctrl-C is for this program, which may still need the connection.
const IGNORING_INTERRUPTS: &str = r#"trap '' INT QUIT; exec ssh "$@""#;
/// What the remote shell may print before it runs the command.
const GREETING_BYTES_MAX: usize = 64 << 10;
/// sshd allows 10 sessions for a login by default. One keeps the login open, and one may be closing.
const SESSIONS_MAX: usize = 8;
/// How long a connection waits for a free session. ssh then logs in again, if the server refuses another.
const SESSION_WAIT: Duration = Duration::from_secs(2);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How long a failed ssh has to print its reason.
const EXIT_WAIT: Duration = Duration::from_secs(2);

#[derive(Default)]
struct LoginState {
    login: Option<Login>,
    /// The last failed login. Connections that have waited for it fail too, instead of prompting again.
    failure: Option<(Instant, Arc<io::Error>)>,
}

type LoginSlot = Arc<tokio::sync::Mutex<LoginState>>;

/// Like the terminal, logins belong to the process: all of its clients share them.
static LOGINS: Mutex<BTreeMap<SshHost, LoginSlot>> = Mutex::new(BTreeMap::new());
static MAY_PROMPT: AtomicBool = AtomicBool::new(true);
static IDENTITY_FILES: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// Makes further logins offer these private keys.
pub fn set_ssh_identity_files(paths: &[PathBuf]) {
    paths.clone_into(&mut IDENTITY_FILES.lock().unwrap_or_else(PoisonError::into_inner));
}

/// Returns the arguments of ssh for these keys. They replace its default keys, which other hosts may still need.
pub(crate) fn identity_arguments() -> Vec<String> {
    let paths = IDENTITY_FILES.lock().unwrap_or_else(PoisonError::into_inner);
    if paths.is_empty() {
        return Vec::new();
    }
    let named = paths.iter().flat_map(|path| ["-i".to_owned(), path.display().to_string()]);
    let defaults = ["ed25519", "ecdsa", "rsa"].map(|kind| format!("-oIdentityFile=~/.ssh/id_{kind}"));
    named.chain(defaults).collect()
}

/// Makes further logins fail rather than prompt, because the terminal has another use.
pub fn disable_ssh_prompts() {
    MAY_PROMPT.store(false, Ordering::Relaxed);
}

impl SshHost {
    /// Returns an ssh that logs in anew, with its prompts, and runs a line of the remote shell with piped input and output.
    pub fn command(&self, line: &str) -> Command {
        let mut command = Command::new("ssh");
        command.args(["-S", "none"]).args(self.arguments(CONNECT_TIMEOUT)).arg(line);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        command
    }
}

/// Connects to the daemon of a host. It logs in unless a login is still open.
pub(crate) async fn connect(host: &SshHost, limit: Duration) -> io::Result<Connection> {
    let slot = LOGINS.lock().unwrap_or_else(PoisonError::into_inner).entry(host.clone()).or_default().clone();
    let (host, requested) = (host.clone(), Instant::now());
    // In a task, so that the timeout of a request does not end a prompt.
    let task = tokio::spawn(async move {
        let mut slot = slot.lock().await;
        if let Some(login) = slot.login.as_ref()
            && let Ok(connection) = login.open(&host).await
        {
            return Ok(connection);
        }
        slot.login = None;
        if let Some((_, error)) = slot.failure.as_ref().filter(|(failed, _)| *failed > requested) {
            return Err(io::Error::new(error.kind(), error.clone()));
        }
        match Login::start(&host, limit).await.map_err(Arc::new) {
            Ok(login) => slot.login.insert(login).open(&host).await,
            Err(error) => {
                slot.failure = Some((Instant::now(), error.clone()));
                Err(io::Error::new(error.kind(), error))
            }
        }
    });
    task.await.map_err(io::Error::other)?
}

struct Login {
    transport: Transport,
    _cleanup: Cleanup,
}

enum Transport {
    Multiplexed(Multiplexer),
    /// For an older server: a session for each connection, through ssh's control socket.
    Sessions {
        control: Vec<String>,
        permits: Arc<Semaphore>,
        first: JoinHandle<()>,
    },
}

impl Login {
    async fn start(host: &SshHost, limit: Duration) -> io::Result<Self> {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", IGNORING_INTERRUPTS, "drover"]);
        let (mut directory, mut control) = (None, Vec::new());
        if has_control_master(host).await? {
            // The client of a master handles interrupts even if they are ignored. It needs no prompts.
            command.args(["-o", "ControlMaster=no", "-o", "BatchMode=yes"]).process_group(0);
        } else if let Ok(created) = SocketDirectory::create() {
            control = vec!["-S".to_owned(), created.socket().display().to_string()];
            command.args(["-o", "ControlMaster=yes", "-o", "ControlPersist=no"]).args(&control);
            directory = Some(created);
        }
        if !MAY_PROMPT.load(Ordering::Relaxed) {
            command.args(["-o", "BatchMode=yes"]);
        }
        let (process, stream, messages) = spawn(command, host, limit)?;
        let cleanup = Cleanup::start(directory, Some(process))?;
        let Ok(transport) = negotiate(stream, control).await else {
            let _still_running = timeout(EXIT_WAIT, messages).await;
            return Err(io::Error::other(format!("ssh did not reach it with `{}`", host.dial_command())));
        };
        Ok(Self { transport, _cleanup: cleanup })
    }

    async fn open(&self, host: &SshHost) -> io::Result<Connection> {
        match &self.transport {
            Transport::Multiplexed(multiplexer) => multiplexer.open().await,
            Transport::Sessions { first, .. } if first.is_finished() => {
                Err(io::ErrorKind::ConnectionReset.into())
            }
            Transport::Sessions { control, permits, first: _ } => {
                let permit = timeout(SESSION_WAIT, permits.clone().acquire_owned()).await;
                let mut command = Command::new("ssh");
                command.args(["-o", "ControlMaster=no", "-o", "BatchMode=yes"]).args(control);
                command.process_group(0).kill_on_drop(true);
                let (mut process, stream, _messages) = spawn(command, host, CONNECT_TIMEOUT)?;
                tokio::spawn(async move {
                    let _permit = permit;
                    process.wait().await
                });
                Ok(Box::new(stream))
            }
        }
    }
}

/// Returns `true` if the user's configuration of ssh names a control socket with an open login.
async fn has_control_master(host: &SshHost) -> io::Result<bool> {
    let mut command = Command::new("ssh");
    command.args(["-O", "check"]).args(host.arguments(CONNECT_TIMEOUT));
    match command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).status().await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(io::Error::other("the program ssh is not installed"))
        }
        status => Ok(status?.success()),
    }
}

/// Starts ssh. Returns it with its input and output, and the task that prints its messages.
fn spawn(
    mut command: Command,
    host: &SshHost,
    limit: Duration,
) -> io::Result<(Child, UnixStream, JoinHandle<()>)> {
    let (near, far) = std::os::unix::net::UnixStream::pair()?;
    near.set_nonblocking(true)?;
    let near = UnixStream::from_std(near)?;
    command.args(host.arguments(limit)).arg(host.dial_command());
    // ssh would make an inherited standard error non-blocking, for this process too.
    command.stdin(OwnedFd::from(far.try_clone()?)).stdout(OwnedFd::from(far)).stderr(Stdio::piped());
    let mut process = command.spawn()?;
    let messages = tokio::spawn(print_messages(process.stderr.take().expect("it is piped")));
    Ok((process, near, messages))
}

async fn print_messages(mut messages: ChildStderr) {
    let mut buffer = [0; 1024];
    while let Ok(length @ 1..) = messages.read(&mut buffer).await {
        let _unreportable = io::stderr().write_all(&buffer[..length]);
    }
}

async fn negotiate(mut stream: UnixStream, control: Vec<String>) -> io::Result<Transport> {
    let _ends_the_output_too = stream.write_all(OFFER).await;
    let (mut stream, mut received) = (BufReader::new(stream), Vec::new());
    while received.len() < GREETING_BYTES_MAX {
        let Ok(byte) = stream.read_u8().await else {
            // A server may refuse the login on standard output.
            print_greeting(&received);
            return Err(io::ErrorKind::UnexpectedEof.into());
        };
        received.push(byte);
        if received.ends_with(ACCEPTANCE) {
            return Multiplexer::start(Box::new(stream)).await.map(Transport::Multiplexed);
        }
        if received.ends_with(b"HTTP/1.1 ") {
            let first = tokio::spawn(keep_open(stream.into_inner()));
            return Ok(Transport::Sessions {
                control,
                permits: Arc::new(Semaphore::new(SESSIONS_MAX)),
                first,
            });
        }
    }
    Err(io::ErrorKind::InvalidData.into())
}

fn print_greeting(bytes: &[u8]) {
    for line in String::from_utf8_lossy(bytes).lines().filter(|line| !line.trim().is_empty()) {
        Console::stdio().write_error_line(&format::escape::line(line));
    }
}

/// Keeps the daemon from closing an idle connection, and returns when it has been closed.
async fn keep_open(mut stream: UnixStream) {
    let mut buffer = [0; 1024];
    loop {
        let is_open = match timeout(KEEPALIVE_INTERVAL, stream.read(&mut buffer)).await {
            Ok(read) => read.is_ok_and(|length| length > 0),
            Err(_) => stream.write_all(OFFER).await.is_ok(),
        };
        if !is_open {
            return;
        }
    }
}
