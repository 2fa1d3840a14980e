//! The first page of the help. clap lists subcommands under a single heading.

use clap::Command;

/// The headings, each with its commands; the most used come first.
pub const GROUPS: &[(&str, &[&str])] = &[
    ("Applications", &["stack", "service", "route", "secret", "config", "network", "volume"]),
    ("Cluster", &["cluster", "swarm", "node", "context", "user", "registry", "backup", "upgrade", "lab"]),
    ("Monitoring and debugging", &["why", "ui", "top", "events", "audit", "inspect", "port-forward"]),
    (
        "Containers",
        &[
            "container",
            "run",
            "ps",
            "logs",
            "exec",
            "start",
            "stop",
            "restart",
            "rm",
            "attach",
            "commit",
            "cp",
            "create",
            "diff",
            "export",
            "kill",
            "pause",
            "port",
            "rename",
            "stats",
            "unpause",
            "update",
            "wait",
        ],
    ),
    (
        "Images",
        &[
            "image", "build", "images", "pull", "push", "login", "logout", "builder", "history", "import",
            "load", "rmi", "save", "tag",
        ],
    ),
    ("This host", &["daemon", "system", "info", "version", "teardown", "completion", "whoami"]),
];

/// Returns the headings with the definitions of their commands.
pub(crate) fn of(program: &Command) -> impl Iterator<Item = (&'static str, Vec<&Command>)> {
    GROUPS.iter().map(|(heading, names)| {
        (*heading, names.iter().filter_map(|name| program.find_subcommand(name)).collect())
    })
}

pub(crate) fn help_template(program: &Command) -> String {
    let (header, literal) = (program.get_styles().get_header(), program.get_styles().get_literal());
    let width = program.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut page = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (heading, commands) in of(program) {
        page += &format!("\n{header}{heading}:{header:#}\n");
        for command in commands {
            let about = command.get_about().unwrap_or_default();
            page += &format!("  {literal}{:width$}{literal:#}  {about}\n", command.get_name());
        }
    }
    page + &format!(
        "\n{header}Options:{header:#}\n{{options}}\n\nRun `drover help COMMAND` for the flags of a command, and examples."
    )
}
