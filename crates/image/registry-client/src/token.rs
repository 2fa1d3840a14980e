//! Bearer tokens: requests to token servers, and a cache.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use reqwest::{Client, RequestBuilder};
use serde::Deserialize;

use crate::auth::Auth;

/// The OAuth2 client id of this program.
const CLIENT_ID: &str = "drover";
/// The lifetime of a token without `expires_in`, as specified.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(60);
/// Limit for the lifetime of a cached token, whatever the token server says.
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 3600);
/// Tokens are renewed this long before they expire, so that they do not expire during a request.
const EXPIRY_MARGIN: Duration = Duration::from_secs(15);

/// A response of the token server.
#[derive(Debug, Deserialize)]
pub(crate) struct TokenResponse {
    #[serde(default)]
    token: String,
    #[serde(default)]
    access_token: String,
    #[serde(default)]
    expires_in: Option<u64>,
    #[serde(default)]
    refresh_token: Option<String>,
}

impl TokenResponse {
    /// Returns the access token, which servers send under one of two names.
    pub(crate) fn access_token(&self) -> Option<&str> {
        [&self.token, &self.access_token].into_iter().map(String::as_str).find(|text| !text.is_empty())
    }

    /// Returns the refresh token, which replaces the password in later logins.
    pub(crate) fn into_refresh_token(self) -> Option<String> {
        self.refresh_token.filter(|text| !text.is_empty())
    }
}

/// A request to the token server.
pub(crate) struct TokenRequest<'a> {
    pub(crate) realm: &'a str,
    pub(crate) service: Option<&'a str>,
    pub(crate) scopes: &'a [String],
    /// Whether to request a refresh token, too.
    pub(crate) is_login: bool,
}

impl TokenRequest<'_> {
    /// Builds a `POST` request (OAuth2) with a refresh token, and a `GET` request with a password or without
    /// credentials.
    pub(crate) fn build(&self, http: &Client, auth: &Auth) -> RequestBuilder {
        if !auth.identity_token.is_empty() {
            return http.post(self.realm).form(&self.form(auth));
        }
        let mut query: Vec<(&str, &str)> =
            self.scopes.iter().map(|scope| ("scope", scope.as_str())).collect();
        query.extend(self.service.map(|service| ("service", service)));
        if !auth.username.is_empty() {
            query.push(("account", &auth.username));
        }
        if self.is_login {
            query.extend([("client_id", CLIENT_ID), ("offline_token", "true")]);
        }
        let request = http.get(self.realm).query(&query);
        if auth.username.is_empty() {
            return request;
        }
        request.basic_auth(&auth.username, Some(&auth.password))
    }

    fn form(&self, auth: &Auth) -> Vec<(&'static str, String)> {
        let mut form = vec![
            ("grant_type", "refresh_token".to_owned()),
            ("refresh_token", auth.identity_token.clone()),
            ("client_id", CLIENT_ID.to_owned()),
            ("scope", self.scopes.join(" ")),
        ];
        form.extend(self.service.map(|service| ("service", service.to_owned())));
        if self.is_login {
            form.push(("access_type", "offline".to_owned()));
        }
        form
    }
}

/// A cache of bearer tokens by scope.
#[derive(Debug, Default)]
pub(crate) struct TokenCache(BTreeMap<String, (String, Instant)>);

impl TokenCache {
    pub(crate) fn get(&self, scopes: &[String], now: Instant) -> Option<String> {
        let (token, end) = self.0.get(&scopes.join(" "))?;
        (now < *end).then(|| token.clone())
    }

    pub(crate) fn insert(
        &mut self,
        scopes: &[String],
        token: String,
        response: &TokenResponse,
        now: Instant,
    ) {
        let lifetime = response.expires_in.map_or(LIFETIME_DEFAULT, Duration::from_secs).min(LIFETIME_MAX);
        self.0.insert(scopes.join(" "), (token, now + lifetime.saturating_sub(EXPIRY_MARGIN)));
    }

    pub(crate) fn remove(&mut self, scopes: &[String]) {
        self.0.remove(&scopes.join(" "));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_used_until_shortly_before_expiry() {
        let now = Instant::now();
        let scopes = ["repository:web:pull".to_owned()];
        let grant: TokenResponse = serde_json::from_str(r#"{"access_token":"t","expires_in":300}"#).unwrap();
        let mut tokens = TokenCache::default();
        tokens.insert(&scopes, grant.access_token().unwrap().to_owned(), &grant, now);

        assert_eq!(tokens.get(&scopes, now + Duration::from_secs(280)).as_deref(), Some("t"));
        assert_eq!(tokens.get(&scopes, now + Duration::from_secs(290)), None);
        assert_eq!(tokens.get(&[], now), None);
    }

    #[test]
    fn token_that_never_expires_is_renewed_nevertheless() {
        let now = Instant::now();
        let response = format!(r#"{{"token":"t","expires_in":{}}}"#, u64::MAX);
        let response: TokenResponse = serde_json::from_str(&response).unwrap();
        let mut tokens = TokenCache::default();

        tokens.insert(&[], "t".to_owned(), &response, now);

        assert_eq!(tokens.get(&[], now).as_deref(), Some("t"));
        assert_eq!(tokens.get(&[], now + LIFETIME_MAX), None);
    }
}
