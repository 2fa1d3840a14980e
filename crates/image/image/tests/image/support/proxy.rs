//! A TCP proxy that interrupts connections.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

/// When connections are closed: after a number of bytes in one direction, and how many times in total.
#[derive(Clone, Copy)]
pub struct Interruptions {
    pub requests: usize,
    pub responses: usize,
    pub times: usize,
}

impl Interruptions {
    pub const NEVER: Interruptions = Interruptions { requests: usize::MAX, responses: usize::MAX, times: 0 };
}

/// A proxy that forwards connections to the registry, and closes some of them.
pub struct Proxy {
    pub address: String,
    traffic: Arc<Traffic>,
}

#[derive(Default)]
struct Traffic {
    requests: Mutex<Vec<u8>>,
    response_bytes: AtomicUsize,
    cuts: AtomicUsize,
}

impl Proxy {
    pub fn start(target: &str, interruptions: Interruptions) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let traffic = Arc::new(Traffic::default());
        let (target, shared) = (target.to_owned(), traffic.clone());
        std::thread::spawn(move || {
            for client in listener.incoming() {
                let (Ok(client), Ok(server)) = (client, TcpStream::connect(&target)) else { return };
                let (client_copy, server_copy) = (client.try_clone().unwrap(), server.try_clone().unwrap());
                let observed = shared.clone();
                std::thread::spawn(move || {
                    relay(client, server, interruptions.requests, interruptions.times, &observed, true)
                });
                let observed = shared.clone();
                std::thread::spawn(move || {
                    relay(
                        server_copy,
                        client_copy,
                        interruptions.responses,
                        interruptions.times,
                        &observed,
                        false,
                    )
                });
            }
        });
        Self { address, traffic }
    }

    /// Returns all data that clients have sent.
    pub fn requests(&self) -> String {
        String::from_utf8_lossy(&self.traffic.requests.lock().unwrap()).into_owned()
    }

    pub fn response_bytes(&self) -> usize {
        self.traffic.response_bytes.load(Ordering::SeqCst)
    }
}

fn relay(
    mut source: TcpStream,
    mut target: TcpStream,
    limit: usize,
    times: usize,
    traffic: &Traffic,
    is_request: bool,
) {
    let mut buffer = vec![0; 16 << 10];
    let mut passed = 0;
    while let Ok(count @ 1..) = source.read(&mut buffer) {
        passed += count;
        if passed > limit && traffic.cuts.fetch_add(1, Ordering::SeqCst) < times {
            break;
        }
        if is_request {
            traffic.requests.lock().unwrap().extend_from_slice(&buffer[..count]);
        } else {
            traffic.response_bytes.fetch_add(count, Ordering::SeqCst);
        }
        if target.write_all(&buffer[..count]).is_err() {
            break;
        }
    }
    let _ = (source.shutdown(Shutdown::Both), target.shutdown(Shutdown::Both));
}
