//! An HTTP server of the user. It gets the requests of lego's provider `httpreq`, for which such servers exist.

use http::header::CONTENT_TYPE;
use reqwest::Client;
use serde_json::json;

use crate::config::{ConfigError, Lines, base_url};
use crate::{Action, Error, Record};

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
        let mut request =
            client.post(format!("{}/{path}", self.url)).header(CONTENT_TYPE, "application/json");
        if let Some((user, password)) = &self.credentials {
            request = request.basic_auth(user, Some(password));
        }
        let body = json!({"fqdn": format!("{}.", record.name), "value": record.value});
        let status = request.body(body.to_string()).send().await?.status();
        if status.is_success() { Ok(()) } else { Err(Error::Hook(status)) }
    }
}
