//! The daemon of a command.

use anyhow::Result;
use build_cli::image::{self, builder};
use client::endpoint::Endpoint;
use client::{Console, DaemonHost, context_store};
use container_cli::TopLevelCommand;
use service_cli::stack;

use crate::{Command, ConnectionFlags, context, network, swarm, system};

/// Returns the daemon of a command, and names it if the user may expect another.
pub(crate) fn choose(
    command: &Command,
    mut flags: ConnectionFlags,
    console: &mut Console,
) -> Result<DaemonHost> {
    // A client that logs in to this host means its daemon, whichever context the account has selected.
    if matches!(command, Command::System(system::Command::DialStdio))
        && flags.host.is_none()
        && flags.context.is_none()
    {
        flags.context = Some(context_store::DEFAULT.to_owned());
    }
    let endpoint = flags.endpoint();
    if needs_no_daemon(command) {
        return Ok(endpoint
            .map_or_else(|_| DaemonHost::Unix(DaemonHost::DEFAULT_SOCKET.into()), |endpoint| endpoint.host));
    }
    let Endpoint { host, notice } = endpoint?;
    let named =
        host.context_name().filter(|_| changes_stack(command)).map(|name| format!("Using context {name:?}"));
    if let Some(line) = notice.or(named) {
        console.write_error_line(&line);
    }
    if let Command::Swarm(command) = command
        && joins_cluster(command)
    {
        return Ok(host.for_joining());
    }
    Ok(if may_fail_over(command) { host } else { host.managers().into_iter().next().unwrap_or(host) })
}

/// Returns `true` for commands that work even if the selected context has been removed.
fn needs_no_daemon(command: &Command) -> bool {
    matches!(command, Command::Cluster(_) | Command::Completion(_))
        || matches!(command, Command::Context(command) if !matches!(command, context::Command::Show))
}

fn joins_cluster(command: &swarm::Command) -> bool {
    matches!(command, swarm::Command::Init(_) | swarm::Command::Join(_))
}

fn is_cluster_wide(command: &swarm::Command) -> bool {
    use swarm::Command::{Ca, Inspect, JoinToken, Settings, TestWebhook, UnlockKey, Update};
    matches!(
        command,
        Ca(_) | Inspect(_) | JoinToken(_) | Settings(_) | TestWebhook | UnlockKey(_) | Update(_)
    )
}

fn creates_overlay(command: &network::Command) -> bool {
    matches!(command, network::Command::Create(arguments) if arguments.is_overlay())
}

fn changes_stack(command: &Command) -> bool {
    use stack::Command::{Cancel, Deploy, Rm, Rollback};
    matches!(command, Command::Stack(Cancel(_) | Deploy(_) | Rm(_) | Rollback(_)))
}

/// Returns `true` if any manager can run a command. `volume rm` or `swarm leave` on another would change the wrong node.
fn may_fail_over(command: &Command) -> bool {
    if let Command::TopLevelContainer(command) = command {
        return command.is_cluster_top() || matches!(**command, TopLevelCommand::Logs(_));
    }
    if let Command::Swarm(command) = command {
        return is_cluster_wide(command);
    }
    if let Command::Build(arguments)
    | Command::Image(image::Command::Build(arguments))
    | Command::Builder(builder::Command::Build(arguments)) = command
    {
        return arguments.is_cluster_wide();
    }
    if let Command::Tag(arguments) | Command::Image(image::Command::Tag(arguments)) = command {
        return arguments.is_cluster_wide();
    }
    if let Command::Network(command) = command {
        return creates_overlay(command);
    }
    matches!(
        command,
        Command::Stack(_)
            | Command::Service(_)
            | Command::Route(_)
            | Command::Secret(_)
            | Command::Config(_)
            | Command::Node(_)
            | Command::User(_)
            | Command::Registry(_)
            | Command::Backup(_)
            | Command::Why(_)
            | Command::Ui(_)
            | Command::Events(_)
            | Command::Audit(_)
            | Command::Inspect(_)
            | Command::PortForward(_)
            | Command::Info(_)
            | Command::Version(_)
    )
}

#[cfg(test)]
mod tests {
    use clap::{FromArgMatches, Subcommand};

    use super::{Command, may_fail_over};

    #[test]
    fn builds_and_tags_fail_over_only_with_names_of_stacks() {
        let mut parser = Command::augment_subcommands(clap::Command::new("drover"));
        for (words, expected) in [
            ("build -t P:1 .", true),
            ("image build -t P:1 .", true),
            ("builder build -t P:1 .", true),
            ("build .", false),
            ("build -t P:1 -t app .", false),
            ("build -t P:1 --node self .", false),
            ("tag P:1 P:2", true),
            ("image tag P:1 P:2", true),
            ("tag app P:2", false),
            ("tag P:1 app", false),
        ] {
            let line = format!("drover {words}").replace('P', "localhost:5000/stacks/shop/web");
            let matches = parser.try_get_matches_from_mut(line.split(' ')).unwrap();

            assert_eq!(may_fail_over(&Command::from_arg_matches(&matches).unwrap()), expected, "{words}");
        }
    }
}
