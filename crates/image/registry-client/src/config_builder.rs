//! Dockerfile instructions that change the configuration of an image.

use std::path::{Component, Path, PathBuf};

use dockerfile::{Command, ErrorKind, HealthCheck, InstructionKind};

use crate::image_config::{Healthcheck, ImageConfig};

/// An invalid instruction of `docker commit --change` or `docker import --change`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The instruction does not exist, or it would change files. The message is Docker's.
    #[error(transparent)]
    Instruction(ErrorKind),
    #[error("invalid change {change:?}: {reason}")]
    Argument {
        /// The complete instruction.
        change: String,
        reason: ErrorKind,
    },
}

impl ImageConfig {
    /// Applies the instructions of `--change` in order. After an error, the configuration is unchanged.
    pub fn apply_changes(&mut self, changes: &[String]) -> Result<(), Error> {
        let mut builder = ConfigBuilder::new(self.clone());
        let scope = dockerfile::Scope::default();
        for change in changes.iter().map(|change| change.trim()).filter(|change| !change.is_empty()) {
            let invalid = |reason| match reason {
                reason @ ErrorKind::InvalidChange(_) => Error::Instruction(reason),
                reason => Error::Argument { change: change.to_owned(), reason },
            };
            let instruction = dockerfile::parse_change(change).map_err(invalid)?;
            // Without variables, this only removes quotes and escapes.
            let instruction = instruction.expand(&scope, '\\').map_err(invalid)?;
            builder.apply(&instruction.kind).map_err(invalid)?;
        }
        *self = builder.config;
        Ok(())
    }
}

/// The configuration of an image while instructions change it.
#[derive(Debug, Clone, Default)]
pub struct ConfigBuilder {
    pub config: ImageConfig,
    /// Whether `CMD` was set since the base image.
    has_cmd: bool,
}

impl ConfigBuilder {
    pub fn new(config: ImageConfig) -> Self {
        Self { config, has_cmd: false }
    }

    /// Applies an instruction whose variables are expanded. Those that do not concern the configuration have no effect.
    pub fn apply(&mut self, instruction: &InstructionKind) -> Result<(), ErrorKind> {
        let config = &mut self.config;
        match instruction {
            InstructionKind::Cmd(command) => {
                config.cmd = Some(shell_command(command, &config.shell));
                self.has_cmd = true;
            }
            InstructionKind::Entrypoint(command) => {
                config.entrypoint = Some(shell_command(command, &config.shell));
                // An inherited `CMD` holds the arguments of the former entrypoint.
                if !self.has_cmd {
                    config.cmd = None;
                }
            }
            InstructionKind::Env(pairs) => set_env(&mut config.env, pairs),
            InstructionKind::Expose(ports) => {
                let ports = ports.iter().map(|port| parse_ports(port)).collect::<Result<Vec<_>, _>>()?;
                merge_sorted(&mut config.exposed_ports, ports.concat());
            }
            InstructionKind::HealthCheck(check) => {
                config.healthcheck = Some(health_check(check, &config.shell))
            }
            InstructionKind::Label(pairs) => config.labels.extend(pairs.iter().cloned()),
            InstructionKind::OnBuild(trigger) => config.on_build.push(trigger.clone()),
            InstructionKind::Shell(shell) => config.shell.clone_from(shell),
            InstructionKind::StopSignal(signal) => config.stop_signal.clone_from(signal),
            InstructionKind::User(user) => config.user.clone_from(user),
            InstructionKind::Volume(paths) => merge_sorted(&mut config.volumes, paths.clone()),
            InstructionKind::WorkDir(path) => config.working_dir = join_path(&config.working_dir, path),
            InstructionKind::Add(_)
            | InstructionKind::Arg(_)
            | InstructionKind::Copy(_)
            | InstructionKind::Maintainer(_)
            | InstructionKind::Run(_) => {}
        }
        Ok(())
    }
}

/// Returns the words of a command. The shell form runs in the image's shell.
pub fn shell_command(command: &Command, shell: &[String]) -> Vec<String> {
    match command {
        Command::Exec(words) => words.clone(),
        Command::Shell(text) if shell.is_empty() => vec!["/bin/sh".to_owned(), "-c".to_owned(), text.clone()],
        Command::Shell(text) => shell.iter().cloned().chain([text.clone()]).collect(),
    }
}

/// Joins a path with the working directory, and removes `.` and `..`.
pub fn join_path(working_dir: &str, path: &str) -> String {
    let mut joined = PathBuf::from("/");
    for component in Path::new(working_dir).join(path).components() {
        match component {
            Component::Normal(name) => joined.push(name),
            Component::ParentDir => {
                joined.pop();
            }
            Component::RootDir | Component::CurDir | Component::Prefix(_) => {}
        }
    }
    joined.display().to_string()
}

fn set_env(env: &mut Vec<String>, pairs: &[(String, String)]) {
    for (name, value) in pairs {
        let entry = format!("{name}={value}");
        let is_same = |existing: &&mut String| existing.split('=').next() == Some(name.as_str());
        match env.iter_mut().find(is_same) {
            Some(existing) => *existing = entry,
            None => env.push(entry),
        }
    }
}

/// Parses a port or a range of ports, such as `8000-8010/udp`.
fn parse_ports(text: &str) -> Result<Vec<String>, ErrorKind> {
    let invalid = || ErrorKind::InvalidPort(text.to_owned());
    let (ports, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let protocol = protocol.to_ascii_lowercase();
    if !matches!(protocol.as_str(), "tcp" | "udp" | "sctp") {
        return Err(invalid());
    }
    let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
    let number = |text: &str| text.parse::<u16>().ok().filter(|port| *port > 0).ok_or_else(invalid);
    let range = number(first)?..=number(last)?;
    if range.is_empty() {
        return Err(invalid());
    }
    Ok(range.map(|port| format!("{port}/{protocol}")).collect())
}

fn health_check(check: &HealthCheck, shell: &[String]) -> Healthcheck {
    let HealthCheck { command, interval, timeout, start_period, start_interval, retries } = check.clone();
    let test = match command {
        None => vec!["NONE".to_owned()],
        Some(Command::Exec(words)) => [vec!["CMD".to_owned()], words].concat(),
        Some(Command::Shell(text)) if shell.is_empty() => vec!["CMD-SHELL".to_owned(), text],
        Some(command) => [vec!["CMD".to_owned()], shell_command(&command, shell)].concat(),
    };
    Healthcheck { test, interval, timeout, start_period, start_interval, retries }
}

fn merge_sorted(list: &mut Vec<String>, more: Vec<String>) {
    list.extend(more);
    list.sort();
    list.dedup();
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(changes: &[&str], expected: &str) {
        let mut config = ImageConfig::default();

        let applied =
            config.apply_changes(&changes.iter().map(|change| (*change).to_owned()).collect::<Vec<_>>());

        let shown = match applied {
            Ok(()) => serde_json::to_string(&config).unwrap(),
            Err(error) => error.to_string(),
        };
        assert_eq!(shown, expected, "{changes:?}");
    }

    #[test]
    fn instructions_change_the_configuration() {
        check(&[r#"CMD ["a","b c"]"#], r#"{"Cmd":["a","b c"]}"#);
        check(&["cmd echo $HOME"], r#"{"Cmd":["/bin/sh","-c","echo $HOME"]}"#);
        check(&["CMD x", r#"ENTRYPOINT ["e"]"#], r#"{"Entrypoint":["e"],"Cmd":["/bin/sh","-c","x"]}"#);
        check(&[r#"ENTRYPOINT []"#], r#"{"Entrypoint":[]}"#);
        check(
            &[r#"ENV A=b C="d e" F=g\ h"#, "ENV A two words"],
            r#"{"Env":["A=two words","C=d e","F=g h"]}"#,
        );
        check(&["LABEL a=b 'c d'=e", "LABEL a=z"], r#"{"Labels":{"a":"z","c d":"e"}}"#);
        check(
            &["EXPOSE 80 53/udp 8000-8001"],
            r#"{"ExposedPorts":{"53/udp":{},"80/tcp":{},"8000/tcp":{},"8001/tcp":{}}}"#,
        );
        check(&["USER 7:8", "WORKDIR /srv", "WORKDIR a/../web"], r#"{"User":"7:8","WorkingDir":"/srv/web"}"#);
        check(&[r#"VOLUME ["/b","/a"]"#, "VOLUME /c /a"], r#"{"Volumes":{"/a":{},"/b":{},"/c":{}}}"#);
        check(
            &["STOPSIGNAL SIGQUIT", "ONBUILD RUN x", ""],
            r#"{"StopSignal":"SIGQUIT","OnBuild":["RUN x"]}"#,
        );
        check(
            &["HEALTHCHECK --interval=1m30s --retries=2 CMD curl -f x"],
            r#"{"Healthcheck":{"Test":["CMD-SHELL","curl -f x"],"Interval":90000000000,"Timeout":0,"StartPeriod":0,"StartInterval":0,"Retries":2}}"#,
        );
    }

    #[test]
    fn invalid_change_instructions_are_named_in_the_error() {
        check(&["RUN rm -rf /"], "RUN is not a valid change command");
        check(&["FROM"], "FROM is not a valid change command");
        for (change, reason) in [
            ("EXPOSE 0", "invalid port \"0\": it is written like 80, 53/udp or 8000-8010"),
            ("EXPOSE 9-8", "invalid port \"9-8\": it is written like 80, 53/udp or 8000-8010"),
            ("ENV A", "ENV names must not be blank, and are written NAME=VALUE: \"A\""),
        ] {
            check(&["USER ok", change], &format!("invalid change {change:?}: {reason}"));
        }
    }
}
