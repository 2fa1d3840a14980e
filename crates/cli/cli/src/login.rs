//! `login` and `logout`

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::credentials::{self, CredentialStore};
use client::{Context, Route};
use engine_json::{LoginResponse, RegistryAuth};
use tokio::io::AsyncReadExt as _;

/// Arguments of `login`.
#[derive(Debug, Args)]
pub struct Login {
    /// The registry; Docker Hub by default
    #[arg(value_name = "SERVER")]
    server: Option<String>,
    /// The password; `--password-stdin` is safer
    #[arg(short, long)]
    password: Option<String>,
    /// Read the password from standard input
    #[arg(long)]
    password_stdin: bool,
    /// The user name
    #[arg(short, long)]
    username: Option<String>,
}

/// Arguments of `logout`.
#[derive(Debug, Args)]
pub struct Logout {
    /// The registry; Docker Hub by default
    #[arg(value_name = "SERVER")]
    server: Option<String>,
}

/// Validates credentials with a registry, and stores them.
pub(crate) async fn login(context: &mut Context, arguments: Login) -> Result<()> {
    let key = credentials::registry_key(arguments.server.as_deref().unwrap_or("docker.io"));
    let password = password(context, &arguments).await?;
    if arguments.username.is_none() && password.is_none() {
        let stored_auth = credentials::for_registry(&key);
        if !stored_auth.is_anonymous() {
            let user = &stored_auth.username;
            let message = format!("Authenticating with existing credentials... [Username: {user}]");
            context.console.write_error_line(&message);
            if let Ok(response) = authenticate(context, &stored_auth).await {
                return store(context, stored_auth, response);
            }
            context.console.write_error_line("Stored credentials invalid or expired");
        }
    }
    let auth = complete(context, arguments, password).await?;
    let response = authenticate(context, &auth).await?;
    store(context, auth, response)
}

/// Returns the credentials of the arguments, and asks for what they lack.
pub(crate) async fn complete(
    context: &mut Context,
    arguments: Login,
    password: Option<String>,
) -> Result<RegistryAuth> {
    let serveraddress = credentials::registry_key(arguments.server.as_deref().unwrap_or("docker.io"));
    let is_interactive = password.is_none() || arguments.username.is_none();
    if is_interactive && !context.console.is_input_terminal() {
        bail!("Error: Cannot perform an interactive login from a non TTY device");
    }
    let username = match arguments.username {
        Some(username) => username,
        None => context.console.prompt("Username: ").await?,
    };
    if username.is_empty() {
        bail!("Error: Non-null Username Required");
    }
    let password = match password {
        Some(password) => password,
        None => context.console.prompt_secret("Password: ").await?,
    };
    if password.is_empty() {
        bail!("Error: Password Required");
    }
    Ok(RegistryAuth { username, password, serveraddress, ..RegistryAuth::default() })
}

pub(crate) async fn password(context: &mut Context, arguments: &Login) -> Result<Option<String>> {
    match (&arguments.password, arguments.password_stdin) {
        (Some(_), true) => bail!("--password and --password-stdin are mutually exclusive"),
        (Some(password), false) => {
            let warning = "WARNING! Using --password via the CLI is insecure. Use --password-stdin.";
            context.console.write_error_line(warning);
            Ok(Some(password.clone()))
        }
        (None, true) if arguments.username.is_none() => {
            bail!("Must provide --username with --password-stdin")
        }
        (None, true) => {
            let mut bytes = Vec::new();
            context.console.reader().read_to_end(&mut bytes).await.context("read the password")?;
            let text = text_file::decode(&bytes).context("read the password")?;
            Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
        }
        (None, false) => Ok(None),
    }
}

async fn authenticate(context: &Context, auth: &RegistryAuth) -> Result<LoginResponse, client::Error> {
    context.engine.post(Route::new("/auth"), auth).await
}

fn store(context: &mut Context, mut auth: RegistryAuth, response: LoginResponse) -> Result<()> {
    if !response.identity_token.is_empty() {
        auth.identitytoken = response.identity_token;
        auth.password = String::new();
    }
    if let CredentialStore::File(path) = credentials::store(&auth)? {
        let warning = format!(
            "\nWARNING! Your credentials are stored unencrypted in '{}'.\nConfigure a credential helper (credsStore) there to keep them elsewhere.\n",
            path.display()
        );
        context.console.write_error_line(&warning);
    }
    let status = if response.status.is_empty() { "Login Succeeded" } else { &response.status };
    Ok(context.console.write_line(status)?)
}

/// Removes the stored credentials of a registry.
pub(crate) fn logout(context: &mut Context, arguments: Logout) -> Result<()> {
    let key = credentials::registry_key(arguments.server.as_deref().unwrap_or("docker.io"));
    context.console.write_line(&format!("Removing login credentials for {key}"))?;
    credentials::erase(&key)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake::{responses, run_with_input};

    #[tokio::test]
    async fn password_from_standard_input_is_validated_without_its_line_break() {
        let mut fake_responses = responses([]);
        fake_responses.insert("POST /auth".into(), (401, json!({"message": "unauthorized"})));

        let outcome =
            run_with_input("login -u me --password-stdin registry.example", fake_responses, "a b \n").await;

        let auth = &outcome.requests[0].1;
        assert_eq!((&auth["username"], &auth["password"]), (&json!("me"), &json!("a b ")));
        assert_eq!((outcome.code, outcome.err.as_str()), (1, "Error response from daemon: unauthorized\n"));
    }
}
