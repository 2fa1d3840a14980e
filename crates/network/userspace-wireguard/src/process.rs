//! The process. One thread moves all packets; others serve the control socket, so that a slow daemon delays none.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::process::ExitCode;
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::eventfd::EventFd;
use socket2::{Domain, SockAddr, Type};

use crate::device::Device;
use crate::message::{self, Reply, Request, Startup};
use crate::{tun, udp};

/// The subcommand of the executable that runs the process.
pub const SUBCOMMAND: &str = "wireguard";
/// The packets that are read from the link before the socket has its turn.
const READ_BATCH: usize = 256;
/// The time in which a process that is exiting releases the link and the port.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(5);
const CONTROL_BACKLOG: u16 = 128;

type Call = (Request, mpsc::SyncSender<Reply>);

/// Runs the process, until it is killed or its link is deleted.
pub fn main() -> ExitCode {
    let process = message::receive(&mut io::stdin()).and_then(Process::open);
    let _daemon_gone = message::send(&mut io::stdout(), &process.as_ref().err().map(io::Error::to_string));
    if let Ok(process) = process {
        let Err(error) = process.run();
        let _disk_full = writeln!(io::stderr(), "WireGuard on {} ends: {error}", process.startup.link);
    }
    ExitCode::FAILURE
}

struct Process {
    startup: Startup,
    link: File,
    socket: udp::Socket,
    calls: mpsc::Receiver<Call>,
    /// Readable after a call was queued.
    waker: Arc<EventFd>,
}

impl Process {
    fn open(startup: Startup) -> io::Result<Self> {
        let socket = acquire(&format!("bind UDP port {}", startup.port), || udp::Socket::bind(startup.port))?;
        let link =
            acquire(&format!("open {} through /dev/net/tun", startup.link), || tun::open(&startup.link))?;
        // A link has only one process, so no other serves this socket.
        let listener =
            acquire(&format!("listen on {}", startup.socket.display()), || listen(&startup.socket))?;
        let (sender, calls) = mpsc::sync_channel(CONTROL_BACKLOG.into());
        let waker = Arc::new(EventFd::new()?);
        let control_waker = waker.clone();
        thread::Builder::new()
            .name("control".into())
            .spawn(move || accept(&listener, &sender, &control_waker))?;
        Ok(Self { startup, link, socket, calls, waker })
    }

    fn run(&self) -> io::Result<Infallible> {
        let mut device = Device::new(&self.startup, udp::Sender::new(&self.socket));
        let mut buffer = vec![0; udp::RECEIVE_BUFFER_BYTES];
        let mut timers_due = Instant::now();
        loop {
            if Instant::now() >= timers_due {
                let interval = device.update_timers();
                timers_due = Instant::now() + interval;
            }
            device.flush();
            let [_, has_datagrams, has_calls] = self.wait(timers_due)?;
            if has_datagrams {
                self.socket.receive(&mut buffer, |from, datagram| {
                    if let Some(packet) = device.receive(from, datagram) {
                        let _link_down = (&self.link).write(&packet);
                    }
                });
            }
            // The kernel answers many packets while they are written. This also detects a deleted link before a call
            // is acknowledged.
            self.read_link(&mut device, &mut buffer)?;
            if has_calls {
                self.waker.read()?;
                self.calls.try_iter().for_each(|call| self.answer(call, &mut device));
            }
        }
    }

    /// Returns whether the link, the socket and the waker are readable.
    fn wait(&self, deadline: Instant) -> io::Result<[bool; 3]> {
        let sources = [self.link.as_fd(), self.socket.as_fd(), self.waker.as_fd()];
        let mut sources = sources.map(|source| PollFd::new(source, PollFlags::POLLIN));
        let milliseconds = deadline.saturating_duration_since(Instant::now()).as_millis() + 1;
        match poll(&mut sources, u16::try_from(milliseconds).unwrap_or(u16::MAX)) {
            Ok(_) | Err(Errno::EINTR) => Ok(sources.map(|source| source.any() == Some(true))),
            Err(error) => Err(error.into()),
        }
    }

    fn read_link(&self, device: &mut Device, buffer: &mut [u8]) -> io::Result<()> {
        for _ in 0..READ_BATCH {
            match (&self.link).read(buffer) {
                Ok(size) => device.send(&buffer[..size]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                Err(error) if error.raw_os_error() == Some(Errno::EBADFD as i32) => {
                    return Err(io::Error::other("the link was deleted"));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn answer(&self, (request, reply): Call, device: &mut Device) {
        let status = match request {
            Request::Status => Some(device.status()),
            Request::UpdatePeers { removed, set } => {
                device.update_peers(&removed, &set);
                None
            }
        };
        let _caller_gone = reply.send(Reply { build: self.startup.build.clone(), status });
    }
}

/// Opens something that the former process may still have, and names the operation in the error.
fn acquire<T>(operation: &str, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
    let deadline = Instant::now() + RELEASE_TIMEOUT;
    let is_busy =
        |error: &io::Error| matches!(error.kind(), io::ErrorKind::AddrInUse | io::ErrorKind::ResourceBusy);
    loop {
        match open() {
            Err(error) if is_busy(&error) && Instant::now() < deadline => thread::sleep(RETRY_INTERVAL),
            result => return result.map_err(|error| io::Error::other(format!("{operation}: {error}"))),
        }
    }
}

/// Binds the control socket, and restricts it to its owner before it accepts connections.
fn listen(path: &Path) -> io::Result<UnixListener> {
    let _none_left = fs::remove_file(path);
    let socket = socket2::Socket::new(Domain::UNIX, Type::STREAM, None)?;
    socket.bind(&SockAddr::unix(path)?)?;
    fs::set_permissions(path, fs::Permissions::from_mode(0o600))?;
    socket.listen(CONTROL_BACKLOG.into())?;
    Ok(socket.into())
}

fn accept(listener: &UnixListener, calls: &mpsc::SyncSender<Call>, waker: &Arc<EventFd>) {
    for stream in listener.incoming() {
        let (calls, waker) = (calls.clone(), waker.clone());
        // The daemon reports a connection that fails.
        if stream
            .and_then(|stream| thread::Builder::new().spawn(move || serve(stream, &calls, &waker)))
            .is_err()
        {
            thread::sleep(RETRY_INTERVAL);
        }
    }
}

fn serve(mut stream: UnixStream, calls: &mpsc::SyncSender<Call>, waker: &EventFd) -> io::Result<()> {
    let (sender, reply) = mpsc::sync_channel(1);
    calls.send((message::receive(&mut stream)?, sender)).map_err(io::Error::other)?;
    waker.write(1)?;
    message::send(&mut stream, &reply.recv().map_err(io::Error::other)?)
}
