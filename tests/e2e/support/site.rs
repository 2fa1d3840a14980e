//! Websites that are served by a lab.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use super::wait::eventually;

const TIMEOUT: Duration = Duration::from_secs(5);

/// A website on a published port of one host.
#[derive(Clone, Copy)]
pub struct Site(SocketAddr);

impl Site {
    /// Returns the site on a port of a host.
    pub fn at(host: Ipv4Addr, port: u16) -> Self {
        Self(SocketAddr::from((host, port)))
    }

    /// Sends a GET request, and returns the body.
    pub fn get(self, path: &str) -> Result<String, String> {
        self.request("GET", path, "")
    }

    /// Sends a POST request, and returns the body. Panics on errors.
    #[track_caller]
    pub fn post(self, path: &str, body: &str) -> String {
        self.request("POST", path, body).unwrap()
    }

    /// Requests a page until it contains all texts, and returns it.
    #[track_caller]
    pub fn wait_for_page(self, path: &str, expected: &[&str]) -> String {
        eventually(&format!("{}{path} shows {expected:?}", self.0), || {
            let page = self.get(path)?;
            if expected.iter().all(|text| page.contains(text)) { Ok(page) } else { Err(page) }
        })
        .0
    }

    fn request(self, method: &str, path: &str, body: &str) -> Result<String, String> {
        let Self(address) = self;
        let exchange = || {
            let mut stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
            stream.set_read_timeout(Some(TIMEOUT))?;
            let length = body.len();
            let head = format!(
                "{method} {path} HTTP/1.1\r\nHost: lab\r\nConnection: close\r\nContent-Length: {length}"
            );
            stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
            let mut text = String::new();
            stream.read_to_string(&mut text)?;
            Ok(text)
        };
        let text =
            exchange().map_err(|error: std::io::Error| format!("{method} {address}{path}: {error}"))?;
        match text.split_once("\r\n\r\n") {
            Some((head, page)) if head.contains(" 200 ") => Ok(page.to_owned()),
            Some(_) | None => Err(format!("{method} {address}{path} answers {text:?}")),
        }
    }
}
