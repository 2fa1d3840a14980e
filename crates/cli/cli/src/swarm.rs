//! `swarm`: the cluster itself.

pub(crate) mod active_format;
mod advertised_address;
mod backup;
mod ca;
pub(crate) mod cluster;
mod encryption;
mod init;
mod inspect;
mod join;
mod join_token;
mod leave;
mod node_options;
pub(crate) mod passphrase;
pub(crate) mod patch;
mod restore;
mod settings;
mod show_settings;
mod standby;
mod trusted_proxies;
mod unlock;
mod unlock_key;
mod update;
mod verify_backup;
mod webhook;

use anyhow::Result;
use clap::Subcommand;
use client::Context;

/// Commands that manage the cluster.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Write an encrypted backup of the state of the swarm
    Backup(backup::Arguments),
    /// Display or rotate the root certificate
    Ca(ca::Arguments),
    /// Import the services of a Docker Swarm on the same hosts
    #[command(subcommand)]
    Import(import_cli::Command),
    /// Initialize a swarm
    Init(Box<init::Arguments>),
    /// Display detailed information on the swarm
    Inspect(inspect::Arguments),
    /// Join a swarm
    Join(join::Arguments),
    /// Display or rotate a join token
    JoinToken(join_token::Arguments),
    /// Leave the swarm
    Leave(leave::Arguments),
    /// List the settings of the swarm
    Settings(show_settings::Arguments),
    /// Send a trial notification to the webhook
    TestWebhook,
    /// Unlock this manager after a restart
    Unlock,
    /// Display or rotate the unlock key of managers
    UnlockKey(unlock_key::Arguments),
    /// Update the settings of the swarm
    Update(Box<update::Arguments>),
    /// Open a backup and display what it contains; needs no daemon
    VerifyBackup(verify_backup::Arguments),
}

impl Command {
    pub(crate) async fn run(self, context: &mut Context) -> Result<()> {
        match self {
            Self::Backup(arguments) => backup::run(context, arguments).await,
            Self::Ca(arguments) => ca::run(context, arguments).await,
            Self::Import(command) => command.run(context).await,
            Self::Init(arguments) => init::run(context, *arguments).await,
            Self::Inspect(arguments) => inspect::run(context, arguments).await,
            Self::Join(arguments) => join::run(context, arguments).await,
            Self::JoinToken(arguments) => join_token::run(context, arguments).await,
            Self::Leave(arguments) => leave::run(context, arguments).await,
            Self::Settings(arguments) => show_settings::run(context, arguments).await,
            Self::TestWebhook => webhook::test(context).await,
            Self::Unlock => unlock::run(context).await,
            Self::UnlockKey(arguments) => unlock_key::run(context, arguments).await,
            Self::Update(arguments) => update::run(context, *arguments).await,
            Self::VerifyBackup(arguments) => verify_backup::run(context, arguments).await,
        }
    }
}

/// The token or key that an update of the cluster rotates.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rotate {
    Nothing,
    WorkerToken,
    ManagerToken,
    UnlockKey,
}

impl Rotate {
    fn route(self, version: u64) -> client::Route {
        let flag_value = |which| if self == which { "true" } else { "false" };
        client::Route::new("/swarm/update")
            .with("version", version.to_string())
            .with("rotateWorkerToken", flag_value(Self::WorkerToken))
            .with("rotateManagerToken", flag_value(Self::ManagerToken))
            .with("rotateManagerUnlockKey", flag_value(Self::UnlockKey))
    }
}
