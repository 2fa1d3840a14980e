//! A relay that makes an HTTP server seem distant, and records its requests.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::Duration;

/// A relay for HTTP/1.1 on a free port of loopback, which listens until the process ends.
///
/// Each connection and each request waits for one round trip. The bandwidth is not limited.
pub struct HttpRelay {
    pub endpoint: String,
    requests: Receiver<String>,
}

impl HttpRelay {
    pub fn start(server_endpoint: &str, round_trip: Duration) -> io::Result<Self> {
        let server = server_endpoint.trim_start_matches("http://").to_owned();
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let endpoint = format!("http://{}", listener.local_addr()?);
        let (log, requests) = channel();
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                let (server, log) = (server.clone(), log.clone());
                thread::spawn(move || relay(&client, &server, round_trip, &log));
            }
        });
        Ok(Self { endpoint, requests })
    }

    /// Returns the first line of each request since the previous call.
    pub fn take_requests(&self) -> Vec<String> {
        self.requests.try_iter().collect()
    }
}

fn relay(client: &TcpStream, server: &str, round_trip: Duration, log: &Sender<String>) -> io::Result<()> {
    thread::sleep(round_trip);
    let server = &TcpStream::connect(server)?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    thread::scope(|scope| {
        // An error closes the connection, and the other side reports that.
        scope.spawn(|| {
            let _ = io::copy(&mut &*server, &mut &*client);
            client.shutdown(Shutdown::Both)
        });
        let _ = forward_requests(client, server, round_trip, log);
        server.shutdown(Shutdown::Both)
    })
}

/// Supports only bodies with a `Content-Length`, which S3 requires.
fn forward_requests(
    client: &TcpStream,
    mut server: &TcpStream,
    round_trip: Duration,
    log: &Sender<String>,
) -> io::Result<()> {
    let mut client = BufReader::new(client);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if client.read_line(&mut head)? == 0 {
                return Ok(());
            }
        }
        log.send(head.lines().take(1).collect()).map_err(io::Error::other)?;
        thread::sleep(round_trip);
        server.write_all(head.as_bytes())?;
        let head = head.to_lowercase();
        let length = head.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        io::copy(&mut client.by_ref().take(length.unwrap_or(0)), &mut server)?;
    }
}
