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

/// The number of groups whose commands have a description on the first page. The others are known from Docker, or are rarely typed.
const DESCRIBED_GROUPS: usize = 3;
/// The options that have a description on the first page.
const DESCRIBED_OPTIONS: [&str; 2] = ["host", "context"];
const LINE_WIDTH_MAX: usize = 100;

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
    for (heading, commands) in of(program).take(DESCRIBED_GROUPS) {
        page += &format!("\n{header}{heading}:{header:#}\n");
        for command in commands {
            let about = command.get_about().unwrap_or_default();
            page += &format!("  {literal}{:width$}{literal:#}  {about}\n", command.get_name());
        }
    }
    page += "\n";
    let indent = width + 4;
    for (heading, names) in &GROUPS[DESCRIBED_GROUPS..] {
        let names = wrap(names, LINE_WIDTH_MAX - indent).join(&format!("\n{:indent$}", ""));
        page += &format!("{header}{:indent$}{header:#}{names}\n", format!("{heading}:"));
    }
    page += &format!("\n{header}Options:{header:#}\n{}", options(program));
    page + "\nRun `drover help COMMAND` for the flags of a command, and examples."
}

fn options(program: &Command) -> String {
    let literal = program.get_styles().get_literal();
    let (mut lines, mut others) = (String::new(), String::new());
    for option in program.get_arguments().filter(|option| !option.is_hide_set()) {
        let Some(long) = option.get_long() else { continue };
        if let Some(short) = option.get_short()
            && DESCRIBED_OPTIONS.contains(&long)
        {
            let value = option.get_value_names().unwrap_or_default().join(" ");
            let usage = format!("-{short}, --{long} <{value}>");
            lines += &format!("  {literal}{usage:22}{literal:#}{}\n", option.get_help().unwrap_or_default());
        } else {
            others += &format!("--{long} ");
        }
    }
    format!("{lines}  {literal}{others}--help --version{literal:#}\n")
}

/// Joins words into lines of at most this width.
fn wrap(words: &[&str], width: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in words {
        match lines.last_mut() {
            Some(line) if line.len() + 1 + word.len() <= width => *line += &format!(" {word}"),
            Some(_) | None => lines.push((*word).to_owned()),
        }
    }
    lines
}
