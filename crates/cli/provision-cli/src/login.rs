//! Logs in to hosts, becomes root, and collects their facts.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use client::{Console, SshHost};
use futures_util::future::join_all;
use provision::Host;

use crate::binaries::Binaries;
use crate::prompt;
use crate::protocol::{Request, unix_seconds};
use crate::session::{Privilege, Session};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a result for each address, in their order. Logins are sequential, since each may ask the user.
pub async fn connect(
    console: &mut Console,
    addresses: &[SshHost],
    mut binaries: Binaries,
) -> Vec<Result<(Session, Host)>> {
    let mut password = String::new();
    let mut uploads = Vec::new();
    for address in addresses {
        console.write_error_line(&format!("Connecting to {address}"));
        let login = log_in(console, address, &mut password, &mut binaries).await;
        uploads.push(async move {
            let (mut session, binary) = login.with_context(|| address.to_string())?;
            session.start(&binary).await.with_context(|| address.to_string())?;
            let host = inspect(&mut session).await?;
            anyhow::Ok((session, host))
        });
    }
    console.write_error_line("Uploading the binary where needed, and checking the hosts");
    join_all(uploads).await
}

async fn log_in(
    console: &mut Console,
    address: &SshHost,
    password: &mut String,
    binaries: &mut Binaries,
) -> Result<(Session, Arc<Vec<u8>>)> {
    let mut session = Session::open(address).await?;
    let binary = binaries.get(&session.machine).await?;
    if matches!(session.privilege, Privilege::SudoWithPassword(_))
        && (password.is_empty() || !session.try_password(password).await?)
    {
        let answer = prompt::password(console, &format!("Password for sudo on {}: ", session.name())).await?;
        ensure!(!answer.is_empty(), "sudo needs a password, or does not allow {}", session.user);
        let is_accepted = session.try_password(&answer).await?;
        ensure!(is_accepted, "sudo refuses the password, or does not allow {}", session.user);
        *password = answer;
    }
    Ok((session, binary))
}

async fn inspect(session: &mut Session) -> Result<Host> {
    let user = session.user.clone();
    let facts = session.call(Request::Inspect { user }).await?;
    let clock: i64 = session.call(Request::Clock).await?;
    let clock_offset_seconds = clock.saturating_sub(unix_seconds());
    Ok(Host { name: session.name(), resolved: resolve(&session.address).await, clock_offset_seconds, facts })
}

/// Returns no address for an alias of ssh's configuration.
async fn resolve(address: &SshHost) -> Vec<IpAddr> {
    let name = address.destination.rsplit('@').next().unwrap_or_default();
    match tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((name, 0))).await {
        Ok(Ok(addresses)) => addresses.map(|address| address.ip()).collect(),
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}
