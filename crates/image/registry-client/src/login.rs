//! Verification of credentials, as in `docker login`.

use crate::auth::Auth;
use crate::challenge::Challenge;
use crate::config::Config;
use crate::connection::{Connection, Endpoint};
use crate::error::{Error, RequestContext};
use crate::request_error::RequestError;
use crate::retry::RetryPolicy;
use crate::token::TokenRequest;

/// The result of a successful login.
#[derive(Clone, PartialEq, Eq, derive_more::Debug)]
#[debug("Login {{ status: {status:?}, .. }}")]
pub struct Login {
    /// The message for the user.
    pub status: String,
    /// A token to store instead of the password, if the registry's token server issued one.
    pub identity_token: Option<String>,
}

/// Verifies credentials with a registry.
///
/// `server` is `host[:port]`, or a URL as Docker's configuration files contain it.
pub async fn login(server: &str, auth: &Auth, config: &Config) -> Result<Login, Error> {
    let registry = registry_host(server);
    let mut context = RequestContext::login(&registry, auth, config);
    let endpoint = Endpoint::of_registry(&registry, config).await;
    let mut connection = Connection::new(&endpoint, auth, RetryPolicy::DEFAULT, config)?;
    connection.open(&endpoint, &mut context).await?;
    let mut attempts = connection.retry_state();
    loop {
        match authenticate(&connection).await {
            Ok(login) => return Ok(login),
            Err(failure) => attempts.back_off(context.to_error(failure)).await?,
        }
    }
}

async fn authenticate(connection: &Connection) -> Result<Login, RequestError> {
    let mut identity_token = None;
    if let Some(Challenge::Bearer { realm, service }) = connection.challenge() {
        let request =
            TokenRequest { realm: &realm, service: service.as_deref(), scopes: &[], is_login: true };
        identity_token = connection.request_token(&request).await?.into_refresh_token();
    }
    let url = connection.url("/v2/");
    connection.send(&[], |http| http.get(&url)).await?;
    Ok(Login { status: "Login Succeeded".to_owned(), identity_token })
}

/// Returns the host of a server address. Docker's configuration files use a legacy URL for Docker Hub.
fn registry_host(server: &str) -> String {
    let bare = server.strip_prefix("https://").or(server.strip_prefix("http://")).unwrap_or(server);
    match bare.split('/').next().unwrap_or(bare) {
        "" | "index.docker.io" | "registry-1.docker.io" => "docker.io".to_owned(),
        host => host.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_file_addresses_are_normalized_to_hosts() {
        for (server, expected) in [
            ("", "docker.io"),
            ("https://index.docker.io/v1/", "docker.io"),
            ("docker.io", "docker.io"),
            ("http://127.0.0.1:5000", "127.0.0.1:5000"),
            ("https://registry.lan:5000/v2/", "registry.lan:5000"),
            ("registry.lan", "registry.lan"),
        ] {
            assert_eq!(registry_host(server), expected, "{server}");
        }
    }
}
