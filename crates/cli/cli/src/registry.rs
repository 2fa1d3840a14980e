//! `registry`

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use client::{Context, Route, credentials, percent_encode};
use engine_json::{RegistryAuth, RegistryLogin, RegistryLoginRequest};
use format::Listing;
use serde_json::json;

use crate::login;

/// Commands that manage the registry credentials of the cluster.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Store credentials with which services pull their images, or renew them
    Login(LoginArguments),
    /// Remove credentials from the cluster
    Logout(LogoutArguments),
    /// List the logins of the cluster, without passwords
    #[command(visible_alias = "list")]
    Ls {
        /// Format each login with a Go template, `table TEMPLATE` or `json`
        #[arg(long, value_name = "TEMPLATE")]
        format: Option<String>,
        /// Only display registries
        #[arg(short, long, conflicts_with = "format")]
        quiet: bool,
    },
}

/// Arguments of `registry login`.
#[derive(Debug, Args)]
pub struct LoginArguments {
    #[command(flatten)]
    credentials: login::Login,
    /// Grant them to a stack, such as `shop*`; repeatable [default: renew the logins of this user name]
    #[arg(long = "stack", value_name = "PATTERN")]
    stacks: Vec<String>,
    /// Grant them to all services, including those outside of stacks
    #[arg(long)]
    all_services: bool,
}

/// Arguments of `registry logout`.
#[derive(Debug, Args)]
pub struct LogoutArguments {
    /// The registry, such as `docker.io`
    #[arg(value_name = "SERVER")]
    server: String,
    /// Only the login with this pattern; repeatable
    #[arg(long = "stack", value_name = "PATTERN")]
    stacks: Vec<String>,
    /// Only the login for all services
    #[arg(long)]
    all_services: bool,
}

impl Command {
    /// Runs the command.
    pub async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Login(LoginArguments { credentials, stacks, all_services }) => {
                let password = login::password(context, &credentials).await?;
                let RegistryAuth { username, password, serveraddress, .. } =
                    login::complete(context, credentials, password).await?;
                let body = RegistryLoginRequest { username, password, stacks, all_services };
                let written: Vec<RegistryLogin> =
                    context.engine.post(route(&serveraddress, "login")?, &body).await?;
                context.console.write_line("Login Succeeded")?;
                print(context, &written, None)
            }
            Self::Logout(LogoutArguments { server, stacks, all_services }) => {
                let route = route(&server, "logout")?.with_flag("all_services", all_services);
                context
                    .engine
                    .post_empty(stacks.iter().fold(route, |route, stack| route.with("stack", stack)))
                    .await?;
                Ok(context.console.write_line(&server)?)
            }
            Self::Ls { format, quiet } => {
                let mut logins: Vec<RegistryLogin> =
                    context.engine.get(Route::new("/drover/registry/logins")).await?;
                logins.dedup_by(|next, previous| quiet && next.registry == previous.registry);
                print(context, &logins, if quiet { Some("{{.Registry}}") } else { format.as_deref() })
            }
        }
    }
}

fn route(server: &str, verb: &str) -> Result<Route> {
    let key = credentials::registry_key(server);
    // The path is written to the audit log.
    ensure!(
        !key.is_empty() && !key.contains('@'),
        "name the registry by its host, without a user or password"
    );
    let registry = if key == credentials::registry_key("docker.io") { "docker.io" } else { &key };
    Ok(Route::new(format!("/drover/registry/{}/{verb}", percent_encode(registry))))
}

fn print(context: &mut Context, logins: &[RegistryLogin], format: Option<&str>) -> Result<()> {
    let rows = logins.iter().map(|RegistryLogin { registry, stack, username, updated_at }| {
        let stack = if stack.is_empty() { "(all services)" } else { stack };
        json!({"Registry": registry, "Stack": stack, "Username": username, "UpdatedAt": updated_at})
    });
    let listing = Listing {
        columns: &[
            ("Registry", "REGISTRY"),
            ("Stack", "STACK"),
            ("Username", "USERNAME"),
            ("UpdatedAt", "UPDATED"),
        ],
        extra: &[],
        rows: rows.collect(),
    };
    Ok(context.console.write(&listing.render(format)?)?)
}
