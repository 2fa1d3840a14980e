//! Waits until the authoritative servers have a record. A resolver would cache its absence.

use std::time::Duration;

use futures_util::future::try_join_all;
use hickory_proto::rr::{RData, RecordType};
use tokio::time::Instant;

use crate::config::Api;
use crate::name_server::NameServer;
use crate::{Config, Error, Record};

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const SERVERS_MAX: usize = 16;

pub(crate) async fn wait_for(config: &Config, record: Record<'_>) -> Result<(), Error> {
    let (deadline, mut result) = (Instant::now() + config.propagation_timeout, Ok(()));
    while Instant::now() < deadline {
        result = check_all(config, record).await;
        if result.is_ok() {
            break;
        }
        tokio::time::sleep_until(deadline.min(Instant::now() + POLL_INTERVAL)).await;
    }
    tokio::time::sleep(config.propagation_delay).await;
    result
}

async fn check_all(config: &Config, record: Record<'_>) -> Result<(), Error> {
    let servers = name_servers(config, record.name).await?;
    try_join_all(servers.iter().take(SERVERS_MAX).map(|server| check(server, record))).await.map(drop)
}

async fn check(server: &NameServer, Record { name, value }: Record<'_>) -> Result<(), Error> {
    let has_value =
        |data: &RData| matches!(data, RData::TXT(text) if text.txt_data.concat() == value.as_bytes());
    let is_present = server.lookup(name, RecordType::TXT).await?.iter().any(has_value);
    if is_present {
        return Ok(());
    }
    // A server ignores a record that is added beside a CNAME, and reports success (RFC 2136, section 3.4.2.2).
    let aliases = server.lookup(name, RecordType::CNAME).await.unwrap_or_default();
    if let Some(RData::CNAME(target)) = aliases.first() {
        return Err(Error::Alias { target: target.0.to_ascii().trim_end_matches('.').to_owned() });
    }
    Err(Error::NotPropagated(server.to_string()))
}

async fn name_servers(config: &Config, name: &str) -> Result<Vec<NameServer>, Error> {
    if !config.name_servers.is_empty() {
        return Ok(config.name_servers.clone());
    }
    let resolver = match &config.api {
        Api::Rfc2136(api) => api.server.clone(),
        Api::Cloudflare(_) | Api::Hook(_) => {
            let text = tokio::fs::read_to_string("/etc/resolv.conf").await.unwrap_or_default();
            first_resolver(&text).ok_or(Error::NoResolver)?
        }
    };
    let records = resolver.lookup(resolver.zone_of(name).await?, RecordType::NS).await?;
    let server =
        |data: &RData| if let RData::NS(host) = data { NameServer::parse(&host.0.to_ascii()) } else { None };
    let servers: Vec<_> = records.iter().filter_map(server).collect();
    if servers.is_empty() {
        return Err(Error::NoZone { server: resolver.to_string(), name: name.to_owned() });
    }
    Ok(servers)
}

fn first_resolver(resolv_conf: &str) -> Option<NameServer> {
    resolv_conf
        .lines()
        .find_map(|line| NameServer::parse(line.strip_prefix("nameserver")?.split_whitespace().next()?))
}

#[cfg(test)]
mod tests {
    use hickory_proto::op::Message;
    use hickory_proto::rr::{self, rdata};
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;
    use crate::name_server::absolute;

    #[tokio::test]
    async fn cname_in_place_of_the_record_is_named() {
        let name = "_acme-challenge.shop.test";
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = NameServer::parse(&listener.local_addr().unwrap().to_string()).unwrap();
        let alias = RData::CNAME(rdata::CNAME(absolute("shop.acme.test").unwrap()));
        let mut response = Message::query();
        response.answers.push(rr::Record::from_rdata(absolute(name).unwrap(), 60, alias));
        let response = response.to_vec().unwrap();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = vec![0; stream.read_u16().await.unwrap().into()];
                stream.read_exact(&mut request).await.unwrap();
                stream.write_u16(response.len().try_into().unwrap()).await.unwrap();
                stream.write_all(&response).await.unwrap();
            }
        });

        let error = check(&server, Record { name, value: "a" }).await.unwrap_err();

        assert_eq!(error.to_string(), "it is a CNAME for shop.acme.test");
    }

    #[test]
    fn first_resolver_of_the_host_is_asked() {
        let text = "#nameserver 192.0.2.1\nsearch a\nnameserver\t192.0.2.2 # own\nnameserver 192.0.2.3";

        assert_eq!(first_resolver(text).unwrap().to_string(), "192.0.2.2:53");
    }
}
