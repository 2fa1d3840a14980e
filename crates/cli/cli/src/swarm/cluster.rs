//! `cluster create`, which takes the settings of `swarm init`.

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use client::Context;
use client::context_store::ContextStore;
use engine_json::SwarmSpec;
use provision_cli::{Options, Outcome};

use super::settings::Settings;
use super::trusted_proxies;
use crate::ConnectionFlags;

/// Commands that set up clusters.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Install Drover on hosts over SSH, and create an encrypted cluster that refuses risks and checks requests
    Create(Box<Arguments>),
}

/// Arguments of `cluster create`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the cluster, and of its context
    #[arg(value_name = "NAME")]
    cluster: String,
    #[command(flatten)]
    options: Options,
    #[command(flatten, next_help_heading = "Settings of the cluster")]
    settings: Settings,
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        let Self::Create(arguments) = self;
        let Arguments { cluster, options, settings } = *arguments;
        // An interruption would leave managers whose unlock key nobody has seen.
        ensure!(
            settings.autolock != Some(true),
            "create the cluster first, and then run `drover swarm update --autolock`"
        );
        let mut spec = SwarmSpec::default();
        settings.apply(&mut spec);
        if provision_cli::create(context, &cluster, spec.clone(), &options).await? == Outcome::Planned {
            return Ok(());
        }
        let next = ConnectionFlags::default().endpoint();
        let is_selected = ContextStore::of_user()?.selection()?.as_ref() == Some(&cluster);
        if is_selected && !next.is_ok_and(|endpoint| endpoint.host.context_name() == Some(cluster.as_str())) {
            context.console.write_error_line(&format!(
                "warning: a variable such as DOCKER_HOST selects another daemon; unset it, or use --context {cluster}"
            ));
        }
        trusted_proxies::warn(context, settings.trusted_proxies.as_deref()).await;
        settings.webhook.send_trial(context, &spec).await;
        Ok(())
    }
}
