//! `swarm join`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::{Info, JoinRequest};

use super::advertised_address;
use super::node_options::NodeOptions;

/// Arguments of `swarm join`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The address of a manager, `HOST:PORT`
    #[arg(value_name = "HOST:PORT")]
    remote: String,
    /// The join token; `drover swarm join-token` shows it
    #[arg(long, required = true)]
    token: String,
    #[command(flatten)]
    membership: NodeOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let request = JoinRequest {
        listen_addr: arguments.membership.listen_addr,
        advertise_addr: arguments.membership.advertise_addr,
        data_path_addr: arguments.membership.data_path_addr,
        remote_addrs: vec![arguments.remote],
        join_token: arguments.token,
        availability: arguments.membership.availability,
    };
    context.engine.post_raw(Route::new("/swarm/join"), &request).await?;
    let info: Info = context.engine.get(Route::new("/info")).await?;
    advertised_address::warn(context, &request.advertise_addr, &request.data_path_addr).await;
    let role = if info.swarm.control_available { "manager" } else { "worker" };
    Ok(context.console.write_line(&format!("This node joined a swarm as a {role}."))?)
}
