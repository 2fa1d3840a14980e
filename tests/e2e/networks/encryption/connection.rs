//! A busy TCP connection to an echo server.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

use crate::support::eventually;

/// Enough for packets of full size.
const MESSAGE_BYTES: usize = 3000;
const INTERVAL: Duration = Duration::from_millis(50);

/// One connection, which repeats a text until it is dropped.
pub struct Connection {
    round_trips: Receiver<io::Result<Duration>>,
}

impl Connection {
    pub fn open(host: Ipv4Addr, port: u16, text: &str) -> Self {
        let message = text.repeat(MESSAGE_BYTES / text.len());
        let connect = || {
            let mut stream = TcpStream::connect((host, port))?;
            stream.set_read_timeout(Some(Duration::from_secs(90)))?;
            exchange(&mut stream, &message).map(|_| stream)
        };
        let (mut stream, _) =
            eventually("the server answers", || connect().map_err(|error| error.to_string()));
        let (sender, round_trips) = mpsc::channel();
        thread::spawn(move || {
            while sender.send(exchange(&mut stream, &message)).is_ok() {
                thread::sleep(INTERVAL);
            }
        });
        Self { round_trips }
    }

    /// Waits for a round trip that starts after this call, and returns the longest one since the last call.
    pub fn check(&self) -> io::Result<Duration> {
        let past: Vec<_> = self.round_trips.try_iter().collect();
        let mut all = past.into_iter().chain(self.round_trips.iter().take(2));
        all.try_fold(Duration::ZERO, |longest, time| Ok(longest.max(time?)))
    }
}

fn exchange(stream: &mut TcpStream, message: &str) -> io::Result<Duration> {
    let (started, mut echo) = (Instant::now(), vec![0; message.len()]);
    stream.write_all(message.as_bytes())?;
    stream.read_exact(&mut echo)?;
    if echo == message.as_bytes() { Ok(started.elapsed()) } else { Err(io::Error::other("the echo differs")) }
}
