//! `swarm init`

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Command, Id};
use client::{Context, Route};
use docker_host::SwarmPorts;
use engine_json::{InitRequest, Swarm, SwarmSpec};

use super::encryption::{self, DesiredState, Output};
use super::node_options::NodeOptions;
use super::restore::RestoreOptions;
use super::settings::Settings;
use super::{advertised_address, join_token, restore, trusted_proxies, unlock_key};

/// Returns the flags for what a backup determines. The group that clap derives for [`Settings`] cannot stand for its
/// flags: it is empty for a struct with a flattened field.
fn not_with_restore() -> Vec<Id> {
    let own = [
        "data_path_port",
        "default_addr_pool",
        "default_addr_pool_mask_length",
        "force_new_cluster",
        "production",
    ];
    let settings = Settings::augment_args(Command::new("settings"));
    settings.get_arguments().map(|flag| flag.get_id().clone()).chain(own.map(Id::from)).collect()
}

/// Arguments of `swarm init`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    membership: NodeOptions,
    /// UDP port for data path traffic, 1024 to 49151; 0 selects 4789, or 7789 beside Docker Swarm
    #[arg(long, value_name = "PORT", default_value_t = 0, hide_default_value = true)]
    data_path_port: u32,
    /// Default address pool for networks [default: 10.0.0.0/8, or a part of it that this host does not use]
    #[arg(long, value_name = "SUBNET", value_delimiter = ',')]
    default_addr_pool: Vec<String>,
    /// Prefix length of subnets from the default address pool
    #[arg(long, value_name = "LENGTH", default_value_t = 24)]
    default_addr_pool_mask_length: u32,
    /// Create a new single-node cluster from the state of this node, keeping every object
    #[arg(long, conflicts_with_all = ["data_path_encryption", "data_path_encryption_port", "hold_format"])]
    force_new_cluster: bool,
    /// Has no effect: every new cluster has these settings
    #[arg(id = "production", long = "production", hide = true)]
    _production: bool,
    /// Restore the swarm and its settings from a target (`s3://BUCKET/PREFIX`, `/DIRECTORY/`), a file of `swarm backup`, or standard input (`-`)
    #[arg(long, value_name = "FILE", conflicts_with_all = not_with_restore())]
    restore: Option<PathBuf>,
    #[command(flatten)]
    restore_options: RestoreOptions,
    #[command(flatten)]
    settings: Settings,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if let Some(file) = &arguments.restore {
        return restore::run(context, file, &arguments.restore_options, arguments.membership).await;
    }
    arguments.restore_options.check_unused()?;
    let mut spec = SwarmSpec::default();
    arguments.settings.apply(&mut spec);
    let is_locking = arguments.settings.autolock.unwrap_or(false);
    let request = InitRequest {
        listen_addr: arguments.membership.listen_addr,
        advertise_addr: arguments.membership.advertise_addr,
        data_path_addr: arguments.membership.data_path_addr,
        data_path_port: arguments.data_path_port,
        force_new_cluster: arguments.force_new_cluster,
        spec,
        auto_lock_managers: is_locking,
        availability: arguments.membership.availability,
        default_addr_pool: arguments.default_addr_pool,
        subnet_size: arguments.default_addr_pool_mask_length,
    };
    let node: String = context.engine.post(Route::new("/swarm/init"), &request).await?;
    context.console.write_line(&format!("Swarm initialized: current node ({node}) is now a manager.\n"))?;
    join_token::print_join_command(context, &node, join_token::Role::Worker).await?;
    context.console.write_line(
        "To add a manager to this swarm, run 'drover swarm join-token manager' and follow the instructions.",
    )?;
    advertised_address::warn(context, &request.advertise_addr, &request.data_path_addr).await;
    trusted_proxies::warn(context, arguments.settings.trusted_proxies.as_deref()).await;
    if is_locking {
        unlock_key::print_unlock_instructions(context).await?;
    }
    arguments.settings.webhook.send_trial(context, &request.spec).await;
    if !request.force_new_cluster {
        report_ports(context, request.data_path_port).await?;
    }
    Ok(())
}

/// Waits for the tunnel and names its port. Also names the other ports if the daemon has not chosen the usual ones.
async fn report_ports(context: &mut Context, requested_port: u32) -> Result<()> {
    let Swarm { data_path_port, data_path_encryption, .. } = context.engine.get(Route::new("/swarm")).await?;
    let tunnel_port = data_path_encryption.map(|encryption| u32::from(encryption.port));
    if tunnel_port.is_some() {
        encryption::wait(context, DesiredState::Enabled, Output::Quiet).await?;
    }
    if requested_port == 0 && data_path_port >= SwarmPorts::DATA_PATH_ALTERNATIVE.into() {
        context.console.write_error_line(&format!(
            "Docker Swarm runs on this host too, and keeps its ports. Between the nodes, open the TCP port of the \
             command above, {}/tcp and {}/udp.",
            SwarmPorts::CONTENT_ALTERNATIVE,
            tunnel_port.unwrap_or(data_path_port)
        ));
    } else if let Some(port) = tunnel_port {
        context.console.write_error_line(&format!("Encryption needs {port}/udp between the nodes."));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_flag_is_used_by_a_restore_or_conflicts_with_it() {
        let init = Arguments::augment_args(Command::new("init"));
        let used = RestoreOptions::augment_args(NodeOptions::augment_args(Command::new("used")));
        let restore = init.get_arguments().find(|flag| flag.get_id() == "restore").unwrap();

        let conflicts = init.get_arg_conflicts_with(restore);

        for id in init.get_arguments().map(clap::Arg::get_id).filter(|id| id.as_str() != "restore") {
            let is_used = used.get_arguments().any(|flag| flag.get_id() == id);
            assert_ne!(is_used, conflicts.iter().any(|flag| flag.get_id() == id), "{id}");
        }
    }
}
