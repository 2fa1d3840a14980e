//! HTTP with one request per connection. A request is a method and a path, such as `GET /`.

use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::RwLock;
use std::time::Duration;
use std::{mem, thread};

const PORT: u16 = 8000;
const TIMEOUT: Duration = Duration::from_secs(10);

/// Each request that is being answered holds a read lock.
static REQUESTS: RwLock<()> = RwLock::new(());

type Handler = fn(&str) -> io::Result<String>;

/// Answers requests until `stop`, and then completes those that have begun.
pub async fn serve(handler: Handler, stop: impl Future) -> io::Result<()> {
    serve_on("0.0.0.0", handler, stop).await
}

pub async fn serve_on(address: &str, handler: Handler, stop: impl Future) -> io::Result<()> {
    let listener = TcpListener::bind((address, PORT))?;
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            thread::spawn(move || answer(stream, handler));
        }
    });
    stop.await;
    mem::forget(REQUESTS.write());
    Ok(())
}

fn answer(mut stream: TcpStream, handler: Handler) -> io::Result<()> {
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let Some((request, _version)) = head.first().and_then(|line| line.rsplit_once(' ')) else {
        return Ok(());
    };
    let _request = REQUESTS.read();
    let (status, body) = match handler(request) {
        Ok(body) => ("200 OK", body),
        Err(error) => ("500 Internal Server Error", format!("stand-in: {error}")),
    };
    let head = format!("HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())
}

/// Sends a request, and returns the body of a successful response.
pub fn send(host: &str, request: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect((host, PORT))?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream
        .write_all(format!("{request} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n").as_bytes())?;
    let response = io::read_to_string(stream)?;
    match response.split_once("\r\n\r\n") {
        Some((head, body)) if head.starts_with("HTTP/1.1 200 ") => Ok(body.to_owned()),
        _ => Err(io::Error::other(format!("{host} answered {response:?}"))),
    }
}
