//! `swarm ca`

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::{Context, Route};
use engine_json::{Node, Swarm, User};
use format::duration;

use super::Rotate;
use super::encryption::{self, DesiredState, Output};

/// The polling interval.
const POLL: Duration = Duration::from_millis(200);

/// Arguments of `swarm ca`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Replace the root certificate and every node's certificate
    #[arg(long)]
    rotate: bool,
    /// The root certificate to use (PEM), instead of a new one
    #[arg(long, value_name = "FILE", requires_all = ["rotate", "ca_key"])]
    ca_cert: Option<PathBuf>,
    /// The private key of the root certificate (PEM)
    #[arg(long, value_name = "FILE", requires_all = ["rotate", "ca_cert"])]
    ca_key: Option<PathBuf>,
    /// Validity period of node certificates
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, requires = "rotate")]
    cert_expiry: Option<i64>,
    /// External certificate authority, which is not supported
    #[arg(long, value_name = "SPEC", hide = true)]
    external_ca: Option<String>,
    /// Do not wait until every node has its new certificate
    #[arg(short, long, requires = "rotate")]
    detach: bool,
    /// Suppress progress output
    #[arg(short, long, requires = "rotate")]
    quiet: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.external_ca.is_some() {
        bail!("--external-ca is not supported: certificates are signed by the managers only");
    }
    let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
    if !arguments.rotate {
        return show(context, &swarm);
    }
    let root = match (&arguments.ca_cert, &arguments.ca_key) {
        (Some(certificate), Some(key)) => Some((read(certificate)?, read(key)?)),
        _ => None,
    };
    let edit = |spec: &mut engine_json::SwarmSpec| {
        let config = &mut spec.ca_config;
        match root.clone() {
            Some(root) => (config.signing_ca_cert, config.signing_ca_key) = root,
            None => config.force_rotate += 1,
        }
        config.node_cert_expiry = arguments.cert_expiry.unwrap_or(config.node_cert_expiry);
    };
    // Docker has no users.
    let users: Vec<User> = context.engine.get(Route::new("/drover/users")).await.unwrap_or_default();
    super::update::store(context, swarm, |version| Rotate::Nothing.route(version), edit).await?;
    for User { name, .. } in users {
        context.console.write_error_line(&format!(
            "WARNING: user {name} needs a new certificate: run `drover user renew {name}`"
        ));
    }
    if arguments.detach {
        return Ok(());
    }
    service_cli::until_interrupted(context, "drover info", tokio::signal::ctrl_c(), async |context| {
        let swarm = wait(context, arguments.quiet).await?;
        if swarm.data_path_encryption.is_some() {
            let output = if arguments.quiet { Output::Quiet } else { Output::Progress };
            encryption::wait(context, DesiredState::KeysReplaced, output).await?;
        }
        if arguments.quiet { Ok(()) } else { show(context, &swarm) }
    })
    .await
}

/// Waits until every node has a certificate of the new root, and trusts only that root.
async fn wait(context: &mut Context, is_quiet: bool) -> Result<Swarm> {
    let mut last_status = String::new();
    loop {
        let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
        let nodes: Vec<Node> = context.engine.get(Route::new("/nodes")).await?;
        let (text, is_done) = progress(&swarm, &nodes);
        if !is_quiet && last_status != text {
            context.console.write_line(&text)?;
            last_status = text;
        }
        if is_done {
            return Ok(swarm);
        }
        tokio::time::sleep(POLL).await;
    }
}

fn progress(swarm: &Swarm, nodes: &[Node]) -> (String, bool) {
    let current_trust = &swarm.tls_info;
    let has_certificate = |node: &&Node| {
        let tls_info = &node.description.tls_info;
        tls_info.cert_issuer_public_key == current_trust.cert_issuer_public_key
            && tls_info.cert_issuer_subject == current_trust.cert_issuer_subject
    };
    let all = nodes.len();
    if swarm.root_rotation_in_progress {
        let missing: Vec<&str> = nodes
            .iter()
            .filter(|node| !has_certificate(node))
            .map(|node| node.description.hostname.as_str())
            .collect();
        let waiting_for = match missing[..] {
            [] => String::new(),
            _ => format!(", waiting for {}", missing.join(", ")),
        };
        return (format!("new certificates: {} of {all} nodes{waiting_for}", all - missing.len()), false);
    }
    let done = nodes.iter().filter(|node| node.description.tls_info == *current_trust).count();
    (format!("old root removed: {done} of {all} nodes"), done == all)
}

fn show(context: &mut Context, swarm: &Swarm) -> Result<()> {
    if swarm.tls_info.trust_root.is_empty() {
        bail!("No CA information available");
    }
    Ok(context.console.write_line(swarm.tls_info.trust_root.trim())?)
}

fn read(file: &Path) -> Result<String> {
    text_file::read_text(file).with_context(|| format!("read {}", file.display()))
}

#[cfg(test)]
mod tests {
    use engine_json::TlsInfo;

    use super::*;

    fn trust(root: &str, issuer: &str) -> TlsInfo {
        TlsInfo {
            trust_root: root.into(),
            cert_issuer_subject: "swarm-ca".into(),
            cert_issuer_public_key: issuer.into(),
        }
    }

    /// Each case: whether the rotation is in progress, the roots and issuers of the cluster and of the nodes, the
    /// expected progress line, and whether the rotation is complete.
    #[test]
    fn progress_lists_pending_nodes_and_ends_with_the_last_node() {
        let cases = [
            (
                true,
                ("a", "b"),
                [("a", "a"), ("a", "b")],
                "new certificates: 1 of 2 nodes, waiting for n0",
                false,
            ),
            (true, ("a", "b"), [("a", "b"), ("a", "b")], "new certificates: 2 of 2 nodes", false),
            (false, ("b", "b"), [("a", "b"), ("b", "b")], "old root removed: 1 of 2 nodes", false),
            (false, ("b", "b"), [("b", "b"), ("b", "b")], "old root removed: 2 of 2 nodes", true),
        ];

        for (is_rotating, expected_trust, nodes, text, is_done) in cases {
            let swarm = Swarm {
                tls_info: trust(expected_trust.0, expected_trust.1),
                root_rotation_in_progress: is_rotating,
                ..Swarm::default()
            };
            let nodes: Vec<Node> = nodes
                .iter()
                .enumerate()
                .map(|(number, (root, issuer))| {
                    let mut node = Node::default();
                    node.description.hostname = format!("n{number}");
                    node.description.tls_info = trust(root, issuer);
                    node
                })
                .collect();

            assert_eq!(progress(&swarm, &nodes), (text.to_owned(), is_done));
        }
    }
}
