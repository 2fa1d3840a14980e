//! `cluster create`, which takes the settings of `swarm init`.

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use client::context_store::ContextStore;
use client::{Context, Route};
use engine_json::{Swarm, SwarmSpec};
use provision_cli::{Options, Origin, Outcome};

use super::restore::RestoreOptions;
use super::settings::Settings;
use super::{trusted_proxies, unlock_key};
use crate::ConnectionFlags;
use crate::backups;

/// Commands that set up clusters.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Install Drover on hosts over SSH, and create a cluster of them
    Create(Box<Arguments>),
}

/// Arguments of `cluster create`.
#[derive(Debug, Args)]
#[command(mut_arg("autolock", |flag| flag.hide(true)), mut_arg("name", |flag| flag.hide(true)))]
pub struct Arguments {
    /// The name of the cluster, and of its context
    #[arg(value_name = "NAME")]
    cluster: String,
    #[command(flatten)]
    options: Options,
    /// Address pool for overlay networks [default: 10.0.0.0/8, or a part of it that no host uses]
    #[arg(long, value_name = "SUBNET", value_delimiter = ',')]
    default_addr_pool: Vec<String>,
    /// Restore the state, the images and the volumes from a target: `s3://BUCKET/PREFIX`, or a directory of all hosts
    #[arg(long, value_name = "TARGET", conflicts_with = "default_addr_pool")]
    restore: Option<String>,
    #[command(flatten)]
    restore_options: RestoreOptions,
    #[command(flatten, next_help_heading = "Settings of the cluster")]
    settings: Settings,
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        let Self::Create(arguments) = self;
        let Arguments { cluster, options, default_addr_pool, restore, restore_options, settings } =
            *arguments;
        // An interruption would leave managers whose unlock key nobody has seen.
        ensure!(
            settings.autolock != Some(true),
            "create the cluster first, and then run `drover swarm update --autolock`"
        );
        let mut spec = SwarmSpec::default();
        settings.apply(&mut spec);
        let origin = if let Some(location) = &restore {
            ensure!(
                spec == SwarmSpec::default(),
                "a restored cluster has the settings of its backup; `drover swarm update` changes them"
            );
            Origin::Backup(Box::new(restore_options.request(&mut context.console, location).await?))
        } else {
            restore_options.check_unused()?;
            Origin::Settings { spec: Box::new(spec.clone()), pools: default_addr_pool }
        };
        if provision_cli::create(context, &cluster, origin, &options).await? == Outcome::Planned {
            return Ok(());
        }
        let next = ConnectionFlags::default().endpoint();
        let is_selected = ContextStore::of_user()?.selection()?.as_ref() == Some(&cluster);
        if is_selected && !next.is_ok_and(|endpoint| endpoint.host.context_name() == Some(cluster.as_str())) {
            context.console.write_error_line(&format!(
                "warning: a variable such as DOCKER_HOST selects another daemon; unset it, or use --context {cluster}"
            ));
        }
        if restore.is_some() {
            let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
            if swarm.spec.has_autolock() {
                unlock_key::print_unlock_instructions(context).await?;
            }
            return backups::restore::run(context, backups::restore::Arguments::all(restore_options.at))
                .await;
        }
        trusted_proxies::warn(context, settings.trusted_proxies.as_deref()).await;
        settings.webhook.send_trial(context, &spec).await;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_omits_the_settings_that_are_refused() {
        let help = Arguments::augment_args(clap::Command::new("create")).render_help().to_string();

        assert!(
            help.contains("--proxy-subnet") && !help.contains("--autolock") && !help.contains("--name "),
            "{help}"
        );
    }
}
