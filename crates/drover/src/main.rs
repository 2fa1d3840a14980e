//! The only binary of Drover: the daemon of a host, the command line, the shim of each container, and the lab.

mod config;
mod daemon_command;
mod lab_command;
mod manual;
mod memory_pressure;
#[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
mod nss;
mod provision_host;
mod reexec;
mod runtime;
mod service_manager;
mod teardown;
mod unauthenticated_api;
mod whoami;
mod wiring;

use std::ffi::{OsStr, OsString};
use std::process::ExitCode;

use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};

use config::Config;

/// The exit status for an invalid configuration or an old kernel, after which systemd does not restart the daemon.
const EXIT_CONFIG: u8 = 64;

/// A container orchestrator for several hosts, in one binary.
#[derive(Parser)]
#[command(name = "drover", version = version(), arg_required_else_help = true)]
struct Program {
    #[command(flatten)]
    connection: cli::ConnectionFlags,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    #[command(flatten)]
    Client(cli::Command),
    /// Run the daemon of this host
    Daemon {
        /// Check the configuration and the kernel, and exit
        #[arg(long)]
        validate: bool,
        #[command(flatten)]
        args: config::Args,
    },
    /// Stop the containers and remove the networks of a stopped daemon; data is kept
    Teardown(config::Args),
    /// Write the manual pages
    #[command(hide = true)]
    Manual(manual::Args),
    /// Complete the last word of a command line, for the scripts of `completion`
    #[command(name = "__complete", hide = true)]
    Complete { words: Vec<String> },
    /// Run a whole cluster on this machine, each host in a network namespace
    #[command(subcommand, arg_required_else_help = true)]
    Lab(lab_command::Command),
    /// Run the HTTP server of the image drover/whoami, which reports the responding task
    Whoami(whoami::Args),
}

fn definition() -> clap::Command {
    cli::command_help::add_to(cli::allow_hyphen_values(Program::command()))
}

/// Parses the commands that run once per container, or again and again in scripts, without the [`definition`] of all others,
/// which takes 4 ms and 2 MiB. Returns `None` for other commands, for errors and for help.
fn parse_frequent_command(args: &[OsString]) -> Option<clap::ArgMatches> {
    let command = match args.get(1)?.to_str()? {
        "run" => cli::RunArguments::augment_args(clap::Command::new("run")),
        "whoami" => whoami::Args::augment_args(clap::Command::new("whoami")),
        "lab" => {
            lab_command::Command::augment_subcommands(clap::Command::new("lab").subcommand_required(true))
        }
        name => cli::Command::frequent_group(name)?,
    };
    let program = cli::ConnectionFlags::augment_args(clap::Command::new("drover"));
    program.subcommand(cli::allow_hyphen_values(command)).try_get_matches_from(args).ok()
}

fn version() -> String {
    cli::version(env!("DROVER_COMMIT"))
}

fn main() -> ExitCode {
    // Subcommands that run beside the daemon. They must stay small, and start before anything creates threads.
    let mut args = std::env::args_os();
    if args.next().is_some_and(|name| container::is_init(&name)) {
        return container::init_main(args);
    }
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    nss::use_builtin_sources();
    match args.next().as_deref().and_then(OsStr::to_str) {
        Some("shim") => return container::shim_main(args),
        Some(provision_cli::host::SUBCOMMAND) => return exit_code(provision_host::run()),
        Some(backup_repository::SUBCOMMAND) => backup_repository::child_main(),
        Some(log_driver::SUBCOMMAND) => return log_driver::forwarder_main(args),
        Some(dataplane::SUBCOMMAND) => {
            memory_pressure::protect_process();
            return dataplane::main(args, packet_filter::port_redirect::start);
        }
        Some(userspace_wireguard::SUBCOMMAND) => {
            memory_pressure::protect_process();
            return userspace_wireguard::main();
        }
        Some(_) | None => {}
    }
    run_command_line()
}

/// Parses the command line and runs its command.
///
/// The futures of the commands need about 100 KiB of stack, and a function writes to each page of its frame on entry. As
/// part of `main`, these pages would be private memory of every shim.
#[inline(never)]
fn run_command_line() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().collect();
    let matches = match parse_frequent_command(&args)
        .map_or_else(|| definition().try_get_matches_from(&args), Ok)
    {
        Ok(matches) => matches,
        Err(error) => return cli::print_usage_error(&cli::suggest_subcommands(error, &Program::command())),
    };
    let program = match Program::from_arg_matches(&matches) {
        Ok(program) => program,
        Err(error) => return cli::print_usage_error(&error),
    };
    match program.command {
        Command::Client(command) => {
            cli::block_on(async || cli::run(command, program.connection, Program::command).await)
        }
        Command::Complete { words } => {
            let request = cli::shell_completion::Request::parse(Program::command(), &words);
            cli::block_on(async || cli::complete(request).await)
        }
        Command::Daemon { validate: true, args } => with_config(args, validate),
        Command::Daemon { validate: false, args } => {
            with_config(args, |config| run_on_host(config, daemon_command::run))
        }
        Command::Teardown(args) => with_config(args, |config| run_on_host(config, teardown::run)),
        Command::Manual(args) => exit_code(manual::run(args, definition())),
        Command::Lab(command) => exit_code(lab_command::run(command)),
        Command::Whoami(args) => exit_code(whoami::run(args)),
    }
}

fn with_config(args: config::Args, run: impl FnOnce(Config) -> anyhow::Result<()>) -> ExitCode {
    // Two crypto providers may be compiled in; this one is used throughout.
    let _already_set = rustls::crypto::ring::default_provider().install_default();
    match Config::read(args) {
        Ok(config) => exit_code(run(config)),
        Err(error) => {
            eprintln!("drover: {error:#}");
            ExitCode::from(EXIT_CONFIG)
        }
    }
}

fn validate(config: Config) -> anyhow::Result<()> {
    daemon::data_root::version::check(&config.data_root)?;
    daemon::self_update::check_replaced_daemon()?;
    if let Some(socket) = running_daemon_socket(&config) {
        tokio::runtime::Runtime::new()?.block_on(cli::check_running_daemon(socket))?;
    }
    if let daemon::Tls::Files(files) = &config.api.tls {
        daemon::tls_acceptor(files)?;
    }
    for warning in config.warnings.iter().chain(&daemon_command::check_kernel(&config)?) {
        eprintln!("WARNING: {warning}");
    }
    println!("configuration OK");
    Ok(())
}

/// Returns `None` unless a daemon has locked the data root, since a connection to a socket of systemd would start one.
fn running_daemon_socket(config: &Config) -> Option<std::path::PathBuf> {
    let lock = std::fs::File::open(config.data_root.join(config::LOCK_FILE)).ok()?;
    if lock.try_lock_shared().is_ok() {
        return None;
    }
    config.api.listen.iter().find_map(|address| match address {
        daemon::Listen::Unix(path) => Some(path.clone()),
        daemon::Listen::Tcp(_) => None,
    })
}

/// Runs a command that works on this host itself, with a log on standard error.
fn run_on_host(config: Config, run: impl AsyncFnOnce(Config) -> anyhow::Result<()>) -> anyhow::Result<()> {
    let filter = tracing_subscriber::EnvFilter::new(&config.monitoring.log_level);
    tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).with_ansi(false).init();
    tokio::runtime::Runtime::new()?.block_on(run(config))
}

fn exit_code(result: anyhow::Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("drover: {error:#}");
            if error.is::<container::kernel_check::TooOld>() {
                ExitCode::from(EXIT_CONFIG)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_flag_selects_the_daemon_only_before_the_subcommand() {
        let parse =
            |line: &str| Program::try_parse_from(line.split(' ')).map(|program| program.connection.host);

        assert_eq!(parse("drover -H tcp://a:1 service ls").unwrap().as_deref(), Some("tcp://a:1"));
        assert_eq!(parse("drover service create --host a:1.2.3.4 x").unwrap(), None);
        assert!(parse("drover service ls -H tcp://a:1").is_err());
    }

    #[test]
    fn version_names_the_commit_and_the_format_in_one_line() {
        let text = Program::command().render_version();

        assert!(text.starts_with(concat!("drover ", env!("CARGO_PKG_VERSION"), " (commit ")), "{text}");
        assert!(text.ends_with(&format!(", format {})\n", format_version::FormatVersion::CURRENT.number())));
        assert_eq!(text.split_whitespace().count(), 6);
    }

    #[test]
    fn first_page_of_the_help_lists_each_command_once() {
        let program = definition();
        let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
        let mut commands: Vec<&str> = visible.map(clap::Command::get_name).collect();
        let mut grouped: Vec<&str> =
            cli::command_help::GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        commands.sort_unstable();
        grouped.sort_unstable();

        let page = definition().render_help().to_string();

        assert_eq!(grouped, commands);
        assert!(commands.iter().all(|name| page.split_whitespace().any(|word| word == *name)), "{page}");
        assert!(page.contains("--host <ADDRESS>") && page.contains("--tlskey"), "{page}");
        assert!(page.lines().count() <= 45, "{page}");
        assert!(page.lines().all(|line| line.len() <= 100), "{page}");
    }

    #[test]
    fn examples_are_valid_and_appear_in_the_help_of_their_commands() {
        let parse = |line: &str| {
            definition()
                .try_get_matches_from(line.split(' ').take_while(|word| *word != ">"))
                .map(drop)
                .map_err(|error| error.to_string())
        };

        for examples in cli::command_help::examples() {
            for (_, line) in examples.lines {
                let start = line.find(&format!("drover {}", examples.commands[0])).expect(line);
                assert_eq!(parse(&line[start..]), Ok(()), "{line}");
                for command in examples.commands {
                    assert!(
                        parse(&format!("drover {command} --help")).unwrap_err().contains(line),
                        "{command}: {line}"
                    );
                }
            }
        }
    }

    /// Returns the visible commands that have no subcommands, with their paths.
    fn leaves(command: &clap::Command, path: &str) -> Vec<(String, clap::Command)> {
        if !command.has_subcommands() {
            return vec![(path.to_owned(), command.clone())];
        }
        let visible = command.get_subcommands().filter(|command| !command.is_hide_set());
        visible.flat_map(|command| leaves(command, &format!("{path} {command}"))).collect()
    }

    #[test]
    fn every_command_has_an_example() {
        for (path, command) in leaves(&definition(), "drover") {
            assert!(command.get_after_help().is_some(), "{path}");
        }
    }

    #[test]
    fn every_list_has_a_format() {
        for (path, command) in leaves(&definition(), "drover") {
            let is_list = command.get_about().unwrap().to_string().starts_with("List")
                || matches!(command.get_name(), "ls" | "ps" | "history" | "inspect" | "plan" | "why");
            // As in docker, these have a fixed form.
            let is_exempt = matches!(command.get_name(), "diff" | "port" | "top");
            let has_format = command.get_arguments().any(|flag| flag.get_long() == Some("format"));
            assert!(has_format || !is_list || is_exempt, "{path}");
        }
    }

    #[test]
    fn command_reference_matches_the_help() {
        let path = "../../docs/reference/commands.md";

        let expected = cli::command_help::reference(definition());

        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(path, &expected).unwrap();
        }
        assert!(
            std::fs::read_to_string(path).unwrap() == expected,
            "{path} is outdated: run with UPDATE_GOLDEN=1"
        );
    }

    #[test]
    fn frequent_commands_are_parsed_as_by_the_whole_definition() {
        let describe = |matches| match Program::from_arg_matches(&matches).unwrap().command {
            Command::Client(command) => format!("{command:?}"),
            Command::Whoami(args) => format!("{args:?}"),
            Command::Lab(command) => format!("{command:?}"),
            _ => panic!("another command"),
        };
        for line in [
            "run --rm -h a --name b --name c -e -x image ls --help",
            "run --help",
            "run",
            "whoami --port 1",
            "lab",
            "lab exec --help",
            "lab exec --name a m1 -- ls --help",
            "lab ps",
            "network ls -q",
            "node update --label-add -a=b m1",
            "service",
            "service help",
            "service ls -H tcp://a:1",
            "service create --name a --name b --host a:1.2.3.4 image ls --help",
            "service logs --tail -1 web",
            "stack deploy -c - shop",
            "swarm join-token -q worker",
            "volume ls",
        ] {
            let args: Vec<OsString> = format!("drover {line}").split(' ').map(OsString::from).collect();
            let expected = definition().try_get_matches_from(&args).ok().map(describe);

            assert_eq!(parse_frequent_command(&args).map(describe), expected, "{line}");
        }
    }
}
