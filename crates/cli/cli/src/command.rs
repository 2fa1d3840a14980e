//! The top-level commands.

use anyhow::Result;
use clap::Subcommand;
use client::Context;
use engine_json::SecretKind;
use service_cli::{service, stack};

use crate::{
    audit, backups, completion, container, inspect, login, network, node, port_forward, registry, route,
    secret, swarm, system, top, ui, upgrade, user,
};

/// A top-level command.
#[derive(Debug, Subcommand)]
#[command(rename_all = "kebab-case")]
pub enum Command {
    /// Set up a cluster over SSH
    #[command(subcommand, arg_required_else_help = true)]
    Cluster(swarm::cluster::Command),
    /// Manage the swarm
    #[command(subcommand, arg_required_else_help = true)]
    Swarm(Box<swarm::Command>),
    /// Manage the cluster's nodes
    #[command(subcommand, arg_required_else_help = true)]
    Node(node::Command),
    /// Replace the binary of the cluster's nodes, one at a time
    Upgrade(upgrade::Arguments),
    /// Manage backups of volumes, images and the cluster state
    #[command(subcommand, arg_required_else_help = true)]
    Backup(Box<backups::Command>),
    /// Manage contexts: the clusters that this computer knows
    #[command(subcommand, arg_required_else_help = true)]
    Context(crate::context::Command),
    /// Manage services
    #[command(subcommand, arg_required_else_help = true)]
    Service(service::Command),
    /// Manage stacks, which are deployed from compose files
    #[command(subcommand, arg_required_else_help = true)]
    Stack(stack::Command),
    /// Show the HTTP and HTTPS routes of services
    #[command(subcommand, arg_required_else_help = true)]
    Route(route::Command),
    /// Manage secrets
    #[command(subcommand, arg_required_else_help = true)]
    Secret(secret::Command),
    /// Manage configs
    #[command(subcommand, arg_required_else_help = true)]
    Config(secret::Command),
    /// Manage networks, of the cluster and of this node
    #[command(subcommand, arg_required_else_help = true)]
    Network(network::Command),
    /// Manage this node's images
    #[command(subcommand, arg_required_else_help = true)]
    Image(build_cli::image::Command),
    /// Manage this node's containers
    #[command(subcommand, arg_required_else_help = true)]
    Container(container_cli::Command),
    /// Manage volumes, of the cluster and of this node
    #[command(subcommand, arg_required_else_help = true)]
    Volume(container_cli::volume::Command),
    /// Container commands that need no `container` before them
    #[command(flatten)]
    TopLevelContainer(Box<container_cli::TopLevelCommand>),
    /// List containers
    Ps(container_cli::ls::Arguments),
    /// Open the web interface: print a link to it, and forward it from the daemon
    Ui(ui::Arguments),
    /// Forward ports of this computer to a container of any node
    PortForward(port_forward::Arguments),
    /// Manage users of the API, who authenticate with certificates
    #[command(subcommand, arg_required_else_help = true)]
    User(user::Command),
    /// Manage the registry credentials of the cluster
    #[command(subcommand, arg_required_else_help = true)]
    Registry(registry::Command),
    /// List the problems of the cluster with their remedies; exit with 1 if there are any
    Why(service_cli::problems::why::Arguments),
    /// Show which changes were requested, by whom
    Audit(audit::Arguments),
    /// Display detailed information on objects of any kind
    Inspect(inspect::Arguments),
    /// Manage this node's daemon
    #[command(subcommand, arg_required_else_help = true)]
    System(system::Command),
    /// Build an image from a Dockerfile
    Build(Box<build_cli::Arguments>),
    /// Build images, and manage the build cache
    #[command(subcommand, arg_required_else_help = true)]
    Builder(build_cli::image::builder::Command),
    /// List images
    Images(build_cli::image::ls::Arguments),
    /// Download an image from a registry
    Pull(build_cli::image::pull::Arguments),
    /// Upload an image to a registry
    Push(build_cli::image::push::Arguments),
    /// Save images to a tar archive
    Save(build_cli::image::save::Arguments),
    /// Create an image from a tar archive of a file system
    Import(build_cli::image::import::Arguments),
    /// Log in to a registry
    Login(login::Login),
    /// Log out of a registry
    Logout(login::Logout),
    /// Load images from an archive
    Load(build_cli::image::load::Arguments),
    /// Create a tag that refers to an image
    Tag(build_cli::image::tag::Arguments),
    /// Remove images
    Rmi(build_cli::image::rm::Arguments),
    /// Show the history of an image
    History(build_cli::image::history::Arguments),
    /// Display information on the daemon and its host
    Info(system::info::Arguments),
    /// Show the versions of client and daemon
    Version(system::version::Arguments),
    /// Get events from the daemon in real time
    Events(system::events::Arguments),
    /// Generate a shell completion script
    Completion(completion::Arguments),
}

impl Command {
    /// Returns the definition of a group of commands that scripts poll, without building those of all others. It is meant
    /// for parsing only: its help is incomplete.
    pub fn frequent_group(name: &str) -> Option<clap::Command> {
        let group = |name: &'static str| clap::Command::new(name).subcommand_required(true);
        match name {
            "network" => Some(network::Command::augment_subcommands(group("network"))),
            "node" => Some(node::Command::augment_subcommands(group("node"))),
            "service" => Some(service::Command::augment_subcommands(group("service"))),
            "stack" => Some(stack::Command::augment_subcommands(group("stack"))),
            "swarm" => Some(swarm::Command::augment_subcommands(group("swarm"))),
            "volume" => Some(container_cli::volume::Command::augment_subcommands(group("volume"))),
            _ => None,
        }
    }

    pub(crate) async fn run(self, context: &mut Context, program: fn() -> clap::Command) -> Result<()> {
        match self {
            Self::Cluster(command) => Box::pin(command.run(context)).await,
            Self::Swarm(command) => command.run(context).await,
            Self::Node(command) => command.run(context).await,
            Self::Upgrade(arguments) => upgrade::run(context, arguments).await,
            Self::Backup(command) => command.run(context).await,
            Self::Context(command) => command.run(context).await,
            Self::Service(command) => command.run(context).await,
            Self::Stack(command) => command.run(context).await,
            Self::Route(command) => command.run(context).await,
            Self::Secret(command) => command.run(context, SecretKind::Secret).await,
            Self::Config(command) => command.run(context, SecretKind::Config).await,
            Self::Network(command) => command.run(context).await,
            Self::Image(command) => command.run(context).await,
            Self::Volume(command) => command.run(context).await,
            Self::TopLevelContainer(command) if command.is_cluster_top() => top::run(context).await,
            Self::TopLevelContainer(command) | Self::Container(container_cli::Command::TopLevel(command)) => {
                container::run(context, *command).await
            }
            Self::Container(command) => command.run(context).await,
            Self::Ps(arguments) => container_cli::ls::run(context, arguments).await,
            Self::Ui(arguments) => ui::run(context, arguments).await,
            Self::PortForward(arguments) => port_forward::run(context, arguments).await,
            Self::Registry(command) => command.run(context).await,
            Self::User(command) => command.run(context).await,
            Self::Why(arguments) => service_cli::problems::why::run(context, arguments).await,
            Self::Audit(arguments) => audit::run(context, arguments).await,
            Self::Inspect(arguments) => inspect::run(context, arguments).await,
            Self::Push(arguments) => build_cli::image::push::run(context, arguments).await,
            Self::Save(arguments) => build_cli::image::save::run(context, arguments).await,
            Self::Import(arguments) => build_cli::image::import::run(context, arguments).await,
            Self::Login(arguments) => login::login(context, arguments).await,
            Self::Logout(arguments) => login::logout(context, arguments),
            Self::System(command) => command.run(context).await,
            Self::Build(arguments) => build_cli::run(context, *arguments).await,
            Self::Builder(command) => command.run(context).await,
            Self::Images(arguments) => build_cli::image::ls::run(context, arguments).await,
            Self::Pull(arguments) => build_cli::image::pull::run(context, arguments).await,
            Self::Load(arguments) => build_cli::image::load::run(context, arguments).await,
            Self::Tag(arguments) => build_cli::image::tag::run(context, arguments).await,
            Self::Rmi(arguments) => build_cli::image::rm::run(context, arguments).await,
            Self::History(arguments) => build_cli::image::history::run(context, arguments).await,
            Self::Info(arguments) => system::info::run(context, arguments).await,
            Self::Version(arguments) => system::version::run(context, arguments).await,
            Self::Events(arguments) => system::events::run(context, arguments).await,
            Self::Completion(arguments) => completion::run(context, arguments, program),
        }
    }
}
