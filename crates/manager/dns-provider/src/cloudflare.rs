//! Version 4 of Cloudflare's API.

use http::header::CONTENT_TYPE;
use http_body_util::{BodyExt, Limited};
use reqwest::{Client, RequestBuilder};
use serde_json::{Value, json};

use crate::config::{ConfigError, Lines, base_url, token};
use crate::{Action, Error, Record, TTL_SECONDS};

const URL_DEFAULT: &str = "https://api.cloudflare.com/client/v4";
const RESPONSE_BYTES_MAX: usize = 1024 * 1024;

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
                client.post(url).header(CONTENT_TYPE, "application/json").body(body.to_string())
            }
            (Action::Remove, Some(id)) => client.delete(format!("{url}/{id}")),
        };
        self.send(request).await.map(drop)
    }

    async fn zone_id(&self, client: &Client, name: &str) -> Result<String, Error> {
        for domain in crate::domains(name).filter(|domain| domain.contains('.') && !domain.starts_with('_')) {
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
        let (head, body) = http::Response::from(request.bearer_auth(&self.token).send().await?).into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(Error::Request)?;
        let body: Value = serde_json::from_slice(&body.to_bytes()).unwrap_or_default();
        if head.status.is_success() && body["success"] != false {
            return Ok(body["result"].clone());
        }
        let messages: Vec<&str> =
            items(&body["errors"]).filter_map(|error| error["message"].as_str()).collect();
        Err(Error::Cloudflare {
            status: head.status,
            messages: messages.join(", ").replace(&self.token, "…"),
        })
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
