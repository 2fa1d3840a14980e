//! The groups of flags in the help of `service create` and `service update`.

use clap::{Arg, Command};

/// The headings, each with the names or first words of its flags. Other flags are listed first, as options.
const HEADINGS: &[(&str, &str)] = &[
    ("Container", "args container-label entrypoint env hostname init log stop tty workdir"),
    ("Health and restarts", "fencing health no-healthcheck restart"),
    ("Networks and routes", "dns endpoint-mode host network publish route"),
    (
        "Placement and resources",
        "constraint generic-resource limit memory oom placement rebalance reserve ulimit",
    ),
    ("Scaling and load", "autoscale balance-requests max-concurrency outlier queue replicas retries"),
    ("Jobs", "max-concurrent schedule"),
    ("Privileges", "cap credential-spec device group isolation privileged read-only sysctl user"),
    ("Storage and secrets", "anonymous-volumes config mount secret"),
    ("Updates and rollbacks", "force rollback skip-request-check update"),
];

pub(super) fn add_headings(program: Command) -> Command {
    // `mut_subcommand` would change the order of the commands.
    program.mut_subcommands(|object| {
        let is_service = object.get_name() == "service";
        object.mut_subcommands(|command| {
            let has_groups = is_service && matches!(command.get_name(), "create" | "update");
            if has_groups { command.mut_args(with_heading) } else { command }
        })
    })
}

fn with_heading(flag: Arg) -> Arg {
    let name = format!("{}-", flag.get_long().unwrap_or_default());
    let is_prefix = |word: &str| name.strip_prefix(word).is_some_and(|rest| rest.starts_with('-'));
    match HEADINGS.iter().find(|(_, words)| words.split(' ').any(is_prefix)) {
        Some((heading, _)) => flag.help_heading(*heading),
        None => flag,
    }
}

#[cfg(test)]
mod tests {
    use clap::Subcommand as _;

    use super::*;

    #[test]
    fn few_flags_of_services_have_no_group() {
        let program = add_headings(crate::Command::augment_subcommands(Command::new("drover")));

        for name in ["create", "update"] {
            let command = program.find_subcommand("service").unwrap().find_subcommand(name).unwrap();
            let others = command.get_arguments().filter(|flag| flag.get_help_heading().is_none());
            let others: Vec<&str> = others.filter_map(Arg::get_long).collect();
            assert!(others.contains(&"detach") && others.len() <= 15, "{others:?}");
        }
    }
}
