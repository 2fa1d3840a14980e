//! An HTTP server of the user. It gets the requests of lego's provider `httpreq`, for which such servers exist.
//!
//! Address records have paths of their own, so that a server that knows only those requests publishes no address as text.

use http::header::CONTENT_TYPE;
use reqwest::{Client, RequestBuilder, Response};
use serde_json::{Value, json};

use crate::config::{ConfigError, Lines, base_url};
use crate::{Action, Address, Addresses, Error, Record, read_json};

pub(crate) struct Hook {
    url: String,
    /// The user and the password.
    credentials: Option<(String, String)>,
}

impl Hook {
    pub fn read(lines: &mut Lines<'_>) -> Result<Self, ConfigError> {
        let url = lines.required("url", "an http:// or https:// URL without a query", base_url)?;
        let credentials = match lines.optional("username", "a name", Some)? {
            Some(user) => {
                Some((user.to_owned(), lines.required("password", "that of the user", Some)?.to_owned()))
            }
            None => None,
        };
        Ok(Self { url, credentials })
    }

    pub async fn apply(&self, client: &Client, action: Action, record: Record<'_>) -> Result<(), Error> {
        let path = match action {
            Action::Add => "present",
            Action::Remove => "cleanup",
        };
        self.post(client, path, &json!({"fqdn": format!("{}.", record.name), "value": record.value})).await
    }

    pub async fn addresses(&self, client: &Client, name: &str) -> Result<Addresses, Error> {
        let request = client.get(format!("{}/addresses", self.url)).query(&[("fqdn", format!("{name}."))]);
        let response = self.send(request).await?;
        let (status, body) = (response.status(), read_json(response).await?);
        let record =
            |it: &Value| Some((it["value"].as_str()?.parse().ok()?, it["ttl"].as_u64()?.try_into().ok()?));
        let list = body.as_array().filter(|_| status.is_success());
        list.and_then(|list| list.iter().map(record).collect()).ok_or(Error::HookWithoutAddresses(status))
    }

    pub async fn apply_address(
        &self,
        client: &Client,
        action: Action,
        name: &str,
        Address { ip, ttl_seconds }: Address,
    ) -> Result<(), Error> {
        let path = match action {
            Action::Add => "addresses/add",
            Action::Remove => "addresses/remove",
        };
        let kind = Address::record_type(ip);
        let body = json!({"fqdn": format!("{name}."), "type": kind, "value": ip, "ttl": ttl_seconds});
        self.post(client, path, &body).await
    }

    async fn post(&self, client: &Client, path: &str, body: &Value) -> Result<(), Error> {
        let request = client.post(format!("{}/{path}", self.url)).header(CONTENT_TYPE, "application/json");
        let status = self.send(request.body(body.to_string())).await?.status();
        if status.is_success() { Ok(()) } else { Err(Error::Hook(status)) }
    }

    async fn send(&self, mut request: RequestBuilder) -> Result<Response, Error> {
        if let Some((user, password)) = &self.credentials {
            request = request.basic_auth(user, Some(password));
        }
        Ok(request.send().await?)
    }
}
