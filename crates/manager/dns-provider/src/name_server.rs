//! Messages to a name server. They use TCP, which needs neither retransmission nor a check of the sender.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::{Message, Query};
use hickory_proto::rr::{Name, RData, RecordType};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::{Error, config};

const PORT_DEFAULT: u16 = 53;
const TIMEOUT: Duration = Duration::from_secs(10);

/// The address of a name server, as `HOST:PORT`.
#[derive(Clone, derive_more::Display)]
pub(crate) struct NameServer(String);

impl NameServer {
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim();
        let without_port = || text.parse::<IpAddr>().map(|address| SocketAddr::new(address, PORT_DEFAULT));
        if let Ok(address) = text.parse::<SocketAddr>().or_else(|_| without_port()) {
            return Some(Self(address.to_string()));
        }
        let (host, port) = match text.split_once(':') {
            Some((host, port)) => (host, port.parse().ok()?),
            None => (text, PORT_DEFAULT),
        };
        config::dns_name(host).filter(|host| !host.is_empty()).map(|host| Self(format!("{host}:{port}")))
    }

    pub async fn send(&self, message: &Message) -> Result<Message, Error> {
        let response = tokio::time::timeout(TIMEOUT, self.exchange(&message.to_vec()?)).await;
        let response = response.unwrap_or_else(|elapsed| Err(elapsed.into()));
        response.map_err(|source| Error::NameServer { server: self.to_string(), source })
    }

    async fn exchange(&self, request: &[u8]) -> io::Result<Message> {
        let length = u16::try_from(request.len()).map_err(io::Error::other)?;
        let mut stream = TcpStream::connect(&self.0).await?;
        stream.write_all(&[&length.to_be_bytes(), request].concat()).await?;
        let mut response = vec![0; stream.read_u16().await?.into()];
        stream.read_exact(&mut response).await?;
        Message::from_vec(&response).map_err(io::Error::other)
    }

    /// Returns the records of a name itself, not those to which its CNAME leads.
    pub async fn lookup(&self, name: &str, kind: RecordType) -> Result<Vec<RData>, Error> {
        Ok(self.query(name, kind).await?.answers.into_iter().map(|it| it.data).collect())
    }

    /// Returns the response to a query, with only the answers of this name and type.
    pub async fn query(&self, name: &str, kind: RecordType) -> Result<Message, Error> {
        let (name, mut message) = (absolute(name)?, Message::query());
        message.metadata.recursion_desired = true;
        message.add_query(Query::query(name.clone(), kind));
        let mut response = self.send(&message).await?;
        response.answers.retain(|it| it.name == name && it.record_type() == kind);
        Ok(response)
    }

    /// Returns the zone that contains a name.
    pub async fn zone_of<'n>(&self, name: &'n str) -> Result<&'n str, Error> {
        for domain in crate::domains(name) {
            if !self.lookup(domain, RecordType::SOA).await?.is_empty() {
                return Ok(domain);
            }
        }
        Err(Error::NoZone { server: self.to_string(), name: name.to_owned() })
    }
}

pub(crate) fn absolute(name: &str) -> Result<Name, Error> {
    Ok(Name::from_ascii(format!("{name}."))?)
}
