//! Version 4 of Cloudflare's API.

use std::net::IpAddr;

use http::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};

use crate::config::{ConfigError, Lines, base_url, token};
use crate::{Action, Address, Addresses, Error, Record, TTL_SECONDS, read_json};

const URL_DEFAULT: &str = "https://api.cloudflare.com/client/v4";
/// The value of the field `ttl` for "automatic", and the TTL that it stands for.
const TTL_AUTOMATIC: u32 = 1;
const TTL_AUTOMATIC_SECONDS: u32 = 300;
const RECORDS_PER_PAGE: &str = "1000";

pub(crate) struct Cloudflare {
    url: String,
    token: String,
}

impl Cloudflare {
    pub fn read(lines: &mut Lines<'_>) -> Result<Self, ConfigError> {
        let url =
            lines.optional("url", "the URL of the API", base_url)?.unwrap_or_else(|| URL_DEFAULT.into());
        Ok(Self { url, token: lines.required("token", "an API token", token)? })
    }

    pub async fn apply(&self, client: &Client, action: Action, record: Record<'_>) -> Result<(), Error> {
        let Record { name, value } = record;
        let url = format!("{}/zones/{}/dns_records", self.url, self.zone_id(client, name).await?);
        let records = self.send(client.get(&url).query(&[("type", "TXT"), ("name.exact", name)])).await?;
        let is_own = |it: &&Value| it["content"].as_str().is_some_and(|text| text.trim_matches('"') == value);
        let id = items(&records).find(is_own).and_then(|it| it["id"].as_str());
        let request = match (action, id) {
            (Action::Add, Some(_)) | (Action::Remove, None) => return Ok(()),
            (Action::Add, None) => {
                let content = format!("\"{value}\"");
                let body = json!({"type": "TXT", "name": name, "content": content, "ttl": TTL_SECONDS});
                with_json(client.post(url), &body)
            }
            (Action::Remove, Some(id)) => client.delete(format!("{url}/{id}")),
        };
        self.send(request).await.map(drop)
    }

    pub async fn addresses(&self, client: &Client, name: &str) -> Result<Addresses, Error> {
        let (_, records) = self.records(client, name).await?;
        if let Some(alias) = items(&records).find(|record| record["type"] == "CNAME") {
            return Err(Error::Alias { target: alias["content"].as_str().unwrap_or_default().to_owned() });
        }
        Ok(items(&records).filter_map(|record| Some((address_of(record)?, ttl_seconds(record)))).collect())
    }

    pub async fn apply_address(
        &self,
        client: &Client,
        action: Action,
        name: &str,
        Address { ip, ttl_seconds }: Address,
    ) -> Result<(), Error> {
        let (url, records) = self.records(client, name).await?;
        let id = items(&records).find(|it| address_of(it) == Some(ip)).and_then(|it| it["id"].as_str());
        let request = match (action, id) {
            (Action::Remove, None) => return Ok(()),
            (Action::Remove, Some(id)) => client.delete(format!("{url}/{id}")),
            (Action::Add, Some(id)) => {
                with_json(client.patch(format!("{url}/{id}")), &json!({"ttl": ttl_seconds}))
            }
            (Action::Add, None) => {
                // A record without the flag would reveal the address of a node that the proxy hides.
                let proxied = items(&records).any(|record| record["proxied"] == true);
                let (kind, ttl) =
                    (Address::record_type(ip), if proxied { TTL_AUTOMATIC } else { ttl_seconds });
                let body = json!({"type": kind, "name": name, "content": ip, "ttl": ttl, "proxied": proxied});
                with_json(client.post(url), &body)
            }
        };
        self.send(request).await.map(drop)
    }

    /// Returns the URL of the records of a name's zone, and all records of the name.
    async fn records(&self, client: &Client, name: &str) -> Result<(String, Value), Error> {
        let url = format!("{}/zones/{}/dns_records", self.url, self.zone_id(client, name).await?);
        let query = [("name.exact", name), ("per_page", RECORDS_PER_PAGE)];
        let records = self.send(client.get(&url).query(&query)).await?;
        Ok((url, records))
    }

    async fn zone_id(&self, client: &Client, name: &str) -> Result<String, Error> {
        for domain in
            crate::domains(name).filter(|domain| domain.contains('.') && !domain.starts_with(['_', '*']))
        {
            let zones =
                self.send(client.get(format!("{}/zones", self.url)).query(&[("name", domain)])).await?;
            if let Some(id) = zones[0]["id"].as_str() {
                return Ok(id.to_owned());
            }
        }
        Err(Error::NoZone { server: "with this token, Cloudflare".to_owned(), name: name.to_owned() })
    }

    /// Returns the field `result` of the response.
    async fn send(&self, request: RequestBuilder) -> Result<Value, Error> {
        let response = request.bearer_auth(&self.token).send().await?;
        let (status, body) = (response.status(), read_json(response).await?);
        if status.is_success() && body["success"] != false {
            return Ok(body["result"].clone());
        }
        let messages: Vec<&str> =
            items(&body["errors"]).filter_map(|error| error["message"].as_str()).collect();
        Err(Error::Cloudflare { status, messages: messages.join(", ").replace(&self.token, "…") })
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn with_json(request: RequestBuilder, body: &Value) -> RequestBuilder {
    request.header(CONTENT_TYPE, "application/json").body(body.to_string())
}

fn address_of(record: &Value) -> Option<IpAddr> {
    let address = record["content"].as_str()?.parse().ok()?;
    (record["type"] == Address::record_type(address)).then_some(address)
}

fn ttl_seconds(record: &Value) -> u32 {
    // Resolvers cache the addresses of the proxy instead, and the TTL of such a record cannot be set.
    if record["proxied"] == true {
        return TTL_SECONDS;
    }
    let ttl = record["ttl"].as_u64().and_then(|ttl| u32::try_from(ttl).ok());
    ttl.filter(|ttl| *ttl != TTL_AUTOMATIC).unwrap_or(TTL_AUTOMATIC_SECONDS)
}
