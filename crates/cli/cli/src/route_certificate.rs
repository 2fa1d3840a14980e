//! `route renew` and `route revoke`

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, ExitError, Route, percent_encode};
use engine_json::{CertificateRenewal, CertificateStatus};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time for one certificate. The leader continues afterwards.
const WAIT_MAX: Duration = Duration::from_secs(600);

/// Arguments of `route renew`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Exit without waiting for the ACME server
    #[arg(short, long)]
    detach: bool,
    /// Hosts of HTTPS routes, or wildcards such as `*.example.com`
    #[arg(required = true, value_name = "HOST")]
    hosts: Vec<String>,
}

/// Arguments of `route revoke`.
#[derive(Debug, Args)]
pub struct RevokeArguments {
    #[command(flatten)]
    arguments: Arguments,
    /// Tell the authority that the key has leaked, and also revoke the replaced certificates of the host
    #[arg(long)]
    key_compromise: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Action {
    Renew,
    Revoke { key_compromise: bool },
}

pub(crate) async fn renew(context: &mut Context, arguments: Arguments) -> Result<()> {
    run(context, arguments, Action::Renew).await
}

pub(crate) async fn revoke(context: &mut Context, arguments: RevokeArguments) -> Result<()> {
    let RevokeArguments { arguments, key_compromise } = arguments;
    run(context, arguments, Action::Revoke { key_compromise }).await
}

async fn run(context: &mut Context, Arguments { detach, hosts }: Arguments, action: Action) -> Result<()> {
    let (mut names, mut errors) = (BTreeSet::<String>::new(), Vec::new());
    let includes_replaced = matches!(action, Action::Revoke { key_compromise: true });
    for host in hosts.iter().map(|text| host_of(text)).collect::<BTreeSet<_>>() {
        let is_covered =
            host.split_once('.').is_some_and(|(_, parent)| names.contains(&format!("*.{parent}")));
        let has_none = (is_covered || includes_replaced) && status(context, &host).await?.is_none();
        // Each further request could cause another order of the same wildcard.
        if has_none && !includes_replaced {
            continue;
        }
        match request(context, host, action).await {
            Ok(name) => {
                if has_none && !is_covered {
                    context.console.write_error_line(&format!(
                        "WARNING: this revokes earlier certificates of {name}, not the wildcard or provided one that has replaced them"
                    ));
                }
                names.insert(name);
            }
            Err(error) if has_none && is_covered && has_nothing_to_revoke(&error) => {}
            Err(error) => errors.push(error),
        }
    }
    for name in names {
        let outcome = if detach { Ok("requested".to_owned()) } else { wait(context, &name, action).await };
        match outcome {
            Ok(text) => context.console.write_line(&format!("{name}: {text}"))?,
            Err(error) => errors.push(error.context(name)),
        }
    }
    errors.iter().for_each(|error| context.console.write_error_line(&format!("{error:#}")));
    if errors.is_empty() { Ok(()) } else { Err(ExitError::silent(1).into()) }
}

fn has_nothing_to_revoke(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref::<client::Error>(), Some(client::Error::ErrorResponse { status, .. }) if matches!(status.as_u16(), 400 | 404))
}

/// Accepts the URLs that `route ls` prints.
fn host_of(text: &str) -> String {
    let rest = text.split_once("://").map_or(text, |(_, rest)| rest);
    rest.split('/').next().unwrap_or(rest).trim_end_matches('.').to_ascii_lowercase()
}

fn route(name: &str, suffix: &str) -> Route {
    Route::new(format!("/drover/certificates/{}{suffix}", percent_encode(name)))
}

/// Returns the name of the certificate.
async fn request(context: &Context, host: String, action: Action) -> Result<String> {
    match action {
        Action::Renew => {
            let response = context.engine.post_empty(route(&host, "/renew")).await?;
            Ok(serde_json::from_slice::<CertificateRenewal>(&response)?.name)
        }
        Action::Revoke { key_compromise } => {
            context
                .engine
                .post_empty(route(&host, "/revoke").with_flag("key_compromise", key_compromise))
                .await?;
            Ok(host)
        }
    }
}

async fn status(context: &Context, name: &str) -> Result<Option<CertificateStatus>> {
    match context.engine.get(route(name, "")).await {
        Err(error) if error.is_not_found() => Ok(None),
        result => Ok(Some(result?)),
    }
}

async fn wait(context: &Context, name: &str, action: Action) -> Result<String> {
    let deadline = Instant::now() + WAIT_MAX;
    while Instant::now() < deadline {
        if let Some(text) = outcome(status(context, name).await?, action)? {
            return Ok(text);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    bail!("the request is still pending: see `drover route ls`")
}

/// Returns `None` while the request is in progress.
fn outcome(status: Option<CertificateStatus>, action: Action) -> Result<Option<String>> {
    let done = if action == Action::Renew { "" } else { "revoked; " };
    let Some(status) = status else { return Ok(Some(format!("{done}no new certificate is ordered"))) };
    if action != Action::Renew && status.revocation_pending {
        if !status.revocation_error.is_empty() {
            bail!("the revocation has failed, and will be repeated: {}", status.revocation_error);
        }
        return Ok(None);
    }
    if status.renewal_pending && !status.order_error.is_empty() {
        bail!("{done}the order has failed, and will be repeated: {}", status.order_error);
    }
    let end = status.expires_at.filter(|_| !status.renewal_pending);
    Ok(end.map(|end| format!("{done}new certificate from {}, valid until {end}", status.directory)))
}
