//! The binary `drover` for macOS, which has no daemon.

fn main() -> std::process::ExitCode {
    let version = cli::version(option_env!("DROVER_COMMIT").unwrap_or("unknown"));
    cli::standalone::run(version, std::env::args_os())
}
