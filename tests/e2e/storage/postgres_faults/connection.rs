//! Simple queries in the protocol of PostgreSQL, without authentication. `psql` would need a process for each row.

use std::fmt;
use std::io::{self, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

const PORT: u16 = 5432;
const PROTOCOL_VERSION: [u8; 4] = [0, 3, 0, 0];
const TIMEOUT: Duration = Duration::from_secs(3);
/// The bytes of a row before its first value: the number of columns, and the length of the value.
const ROW_HEADER_BYTES: usize = 6;

pub enum Error {
    /// The fields of an error response.
    Server(String),
    Io(io::Error),
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(fields) => f.write_str(fields),
            Self::Io(error) => error.fmt(f),
        }
    }
}

pub struct Connection(BufReader<TcpStream>);

impl Connection {
    pub fn open(host: Ipv4Addr) -> Result<Self, Error> {
        let stream = TcpStream::connect_timeout(&SocketAddr::from((host, PORT)), TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut connection = Self(BufReader::new(stream));
        connection.request(b"", &[&PROTOCOL_VERSION[..], b"user\0postgres\0\0"].concat())?;
        Ok(connection)
    }

    /// Runs and commits a statement, and returns the values of its only column.
    pub fn query(&mut self, statement: &str) -> Result<Vec<String>, Error> {
        self.request(b"Q", format!("{statement}\0").as_bytes())
    }

    /// Sends a message, and reads the response until the server is ready for the next one.
    fn request(&mut self, kind: &[u8], body: &[u8]) -> Result<Vec<String>, Error> {
        let length = u32::try_from(body.len() + 4).unwrap().to_be_bytes();
        self.0.get_mut().write_all(&[kind, &length, body].concat())?;
        let mut values = Vec::new();
        loop {
            let mut header = [0; 5];
            self.0.read_exact(&mut header)?;
            let [kind, length @ ..] = header;
            let mut body = vec![0; u32::from_be_bytes(length) as usize - 4];
            self.0.read_exact(&mut body)?;
            match kind {
                b'D' => values.push(String::from_utf8_lossy(&body[ROW_HEADER_BYTES..]).into_owned()),
                b'E' => return Err(Error::Server(String::from_utf8_lossy(&body).replace('\0', " "))),
                b'Z' => return Ok(values),
                _ => {}
            }
        }
    }
}
