//! `swarm update`

use anyhow::{Result, bail, ensure};
use clap::Args;
use client::{Context, Route};
use engine_json::{ClusterLabels, ClusterSettings, Risk, Swarm, SwarmSpec};

use super::encryption::{self, DesiredState, Output};
use super::settings::Settings;
use super::{Rotate, active_format, patch, trusted_proxies, unlock_key};

/// Arguments of `swarm update`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    settings: Settings,
    /// Encrypt traffic and choose a private proxy subnet, as in a new cluster, where these settings have no value
    #[arg(long, conflicts_with = "rotate_data_path_keys")]
    production: bool,
    /// Accept these comma-separated risks for this change
    #[arg(long, value_name = "RISK", value_delimiter = ',', conflicts_with = "rotate_data_path_keys")]
    accept_risk: Vec<Risk>,
    /// Replace the keys with which nodes encrypt their traffic
    #[arg(long)]
    rotate_data_path_keys: bool,
    /// Do not wait until all nodes have switched encryption or replaced their keys
    #[arg(short, long)]
    detach: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.settings.is_empty() && !arguments.production && !arguments.rotate_data_path_keys {
        bail!("nothing to update: give at least one setting; 'drover swarm update --help' lists them");
    }
    let swarm: Swarm = context.engine.get(Route::new("/swarm")).await?;
    let was_locking = swarm.spec.has_autolock();
    let mut spec = if arguments.rotate_data_path_keys {
        // One request, so that a refused rotation changes no setting.
        let route = |version| Rotate::Nothing.route(version).with("rotateDataPathKeys", "true");
        store(context, swarm, route, |spec| arguments.settings.apply(spec)).await?
    } else {
        let risks = patch::RiskOptions { accept_risk: arguments.accept_risk.clone(), ..Default::default() };
        let (spec, warnings) = patch::store_with(context, &risks, |spec| {
            arguments.settings.apply(spec);
            Ok(())
        })
        .await?;
        for warning in warnings {
            context.console.write_error_line(&format!("WARNING: {warning}"));
        }
        spec
    };
    trusted_proxies::warn(context, arguments.settings.trusted_proxies.as_deref()).await;
    // The response has no body in which the daemon could report them.
    for warning in label::warnings(label::Object::Cluster, &spec.labels) {
        context.console.write_error_line(&format!("WARNING: {warning}"));
    }
    if arguments.settings.trusted_proxy_header.is_some()
        && !spec.labels.contains_key(label::TRUSTED_PROXIES.name)
    {
        context
            .console
            .write_error_line("WARNING: --trusted-proxy-header has no effect without --trusted-proxies");
    }
    if arguments.production {
        spec = add_network_defaults(context, &spec).await?;
    }
    context.console.write_line("Swarm updated.")?;
    if spec.has_autolock() && !was_locking {
        unlock_key::print_unlock_instructions(context).await?;
    }
    arguments.settings.webhook.send_trial(context, &spec).await;
    if arguments.settings.hold_format.is_some() {
        active_format::print(context).await?;
    }
    if !arguments.detach {
        wait_for_encryption(context, &arguments, &spec).await?;
    }
    Ok(())
}

/// Lets the managers, which know the networks of all hosts, choose the settings that `before` lacks. Prints them, and
/// returns the new spec.
async fn add_network_defaults(context: &mut Context, before: &SwarmSpec) -> Result<SwarmSpec> {
    let route = Route::new(patch::PATH).with("production", "true");
    context.engine.post_raw(route, &ClusterSettings::default()).await?;
    let Swarm { spec, .. } = context.engine.get(Route::new("/swarm")).await?;
    let settings = [&label::DATA_PATH_ENCRYPTION, &label::PROXY_SUBNET];
    ensure!(
        settings.iter().all(|setting| spec.labels.contains_key(setting.name)),
        "this daemon has ignored --production: upgrade it first"
    );
    for setting in settings {
        if !before.labels.contains_key(setting.name)
            && let Some(value) = spec.labels.get(setting.name)
        {
            context.console.write_line(&format!("Set {}={value}", setting.flag.unwrap_or(setting.name)))?;
        }
    }
    if !is_encrypted(&spec) {
        context.console.write_error_line(
            "WARNING: --production keeps --data-path-encryption=false; 'drover swarm update --data-path-encryption' \
             turns it on",
        );
    }
    Ok(spec)
}

fn is_encrypted(spec: &SwarmSpec) -> bool {
    ClusterLabels::from(spec.labels.clone()).extensions().encrypts_data_path
}

/// Waits for the switch of encryption and for the new keys, if the command has asked for them.
async fn wait_for_encryption(context: &mut Context, arguments: &Arguments, spec: &SwarmSpec) -> Result<()> {
    let switch = match arguments.settings.data_path_encryption {
        Some(true) => Some(DesiredState::Enabled),
        Some(false) => Some(DesiredState::Disabled),
        None if arguments.production && is_encrypted(spec) => Some(DesiredState::Enabled),
        None => None,
    };
    let rotation = arguments.rotate_data_path_keys.then_some(DesiredState::KeysReplaced);
    for desired in switch.into_iter().chain(rotation) {
        service_cli::until_interrupted(context, "drover info", tokio::signal::ctrl_c(), async |context| {
            encryption::wait(context, desired, Output::Progress).await
        })
        .await?;
    }
    Ok(())
}

/// Stores and returns the whole spec, for rotations. It tries again if the cluster was written meanwhile, as it is by each
/// step of a switch that the user may want to cancel.
pub(super) async fn store(
    context: &Context,
    swarm: Swarm,
    route: impl Fn(u64) -> Route,
    edit: impl Fn(&mut SwarmSpec),
) -> Result<SwarmSpec> {
    let mut known = Some(swarm);
    client::retry_on_conflict(async || {
        let mut swarm: Swarm = match known.take() {
            Some(swarm) => swarm,
            None => context.engine.get(Route::new("/swarm")).await?,
        };
        edit(&mut swarm.spec);
        context.engine.post_raw(route(swarm.version.index), &swarm.spec).await?;
        Ok(swarm.spec)
    })
    .await
}
