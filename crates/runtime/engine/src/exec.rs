//! Exec processes: additional processes in running containers (`docker exec`).

mod exec_registry;

use std::sync::Arc;
use std::time::{Duration, Instant};

use container::{ExecStatus, Process, Spec, Streams, TerminalSize};
use container_config::spec::terminal_size;
use engine_json::container::{ExecBody, ExecCreated, ExecInspect, ExecProcess, ExecStart};
use rand::RngCore;
use tokio::time::timeout;

use crate::events::Action;
use crate::framing::Framing;
use crate::lifecycle::LifecycleState;
use crate::session::{ClientInput, EofAction, Session};
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine, Error};
use container_config::detach_keys::{DetachKeys, Scanner};

pub(crate) use exec_registry::ExecRegistry;
use exec_registry::{ExecInstance, ExecState};

/// How long a resize request waits for an exec process that is being started.
const START_TIMEOUT: Duration = Duration::from_secs(10);
/// The exit code of a process that could not be executed, if the runtime reports none.
const EXIT_CODE_NOT_EXECUTED: i32 = 126;
/// The exit code of a process that was killed together with its container.
const EXIT_CODE_KILLED: i32 = 137;

impl Engine {
    /// Creates an exec instance. Its process is started by [`Engine::exec_start`].
    pub fn exec_create(&self, name: &str, body: ExecBody) -> Result<ExecCreated, Error> {
        let entry = self.entry(name)?;
        if body.cmd.as_ref().is_none_or(Vec::is_empty) {
            return Err(Error::invalid("No exec command specified"));
        }
        let keys = DetachKeys::parse(&body.detach_keys)?;
        self.check_can_exec(&entry, name)?;
        let exec = ExecInstance::new(new_id(), entry.id.clone(), body, keys);
        self.inner.execs.remove_expired(Instant::now(), |container| self.entry(container).is_ok());
        let command = command_line(&exec.body);
        self.inner.execs.insert(exec.clone());
        self.publish_event(&entry, Action::ExecCreate(command), [("execID", exec.id.clone())]);
        Ok(ExecCreated { id: exec.id.clone() })
    }

    /// Starts the process of an exec instance. Returns a session for the client, or `None` with `detach`. The session
    /// also reports errors of the execution. `Tty` of the options selects its framing, whether or not the process has a
    /// terminal.
    pub async fn exec_start(&self, id: &str, options: ExecStart) -> Result<Option<Session>, Error> {
        let exec = self.find_exec(id).await?;
        self.run_to_completion(|engine| async move { engine.exec_start_inner(&exec, &options).await }).await
    }

    async fn exec_start_inner(
        &self,
        exec: &Arc<ExecInstance>,
        options: &ExecStart,
    ) -> Result<Option<Session>, Error> {
        let entry = self.entry(&exec.container).map_err(|_| no_such_exec(&exec.id))?;
        self.check_can_exec(&entry, &exec.container)?;
        let result = match exec.claim_start() {
            Ok(()) => {
                let action = Action::ExecStart(command_line(&exec.body));
                self.publish_event(&entry, action, [("execID", exec.id.clone())]);
                self.exec_run(&entry, exec, options).await.map_err(|(error, code)| {
                    exec.set_exited(code);
                    error
                })
            }
            Err(error) => Err(error),
        };
        if options.detach {
            return result.map(|_| None);
        }
        // As in Docker, an attached client gets errors as output. Watchtower starts each process twice, and relies on it.
        let report =
            |error: Error| Session::with_message(format!("{}\r\n", error.message()).into_bytes(), true);
        Ok(Some(result.unwrap_or_else(report).with_framing(Framing::of_tty(options.tty))))
    }

    async fn exec_run(
        &self,
        entry: &Arc<ContainerEntry>,
        exec: &Arc<ExecInstance>,
        options: &ExecStart,
    ) -> Result<Session, (Error, i32)> {
        let containers = self.containers();
        let spec = containers.spec(&entry.id).map_err(|error| (error.into(), EXIT_CODE_NOT_EXECUTED))?;
        let mut process = process_spec(&spec, &exec.body);
        process.size = options.console_size.map(terminal_size).or(process.size);
        if options.detach {
            process.streams = Streams::default();
        }
        let stream = containers.exec(&entry.id, &exec.id, &process).await.map_err(execution_error)?;
        let pid = match containers.exec_status(&entry.id, &exec.id).await {
            Ok(ExecStatus::Running { pid }) => pid,
            Ok(ExecStatus::Ended { .. }) | Err(_) => 0,
        };
        self.exec_monitor(entry.clone(), exec.clone(), pid);
        let input = if process.streams.stdin {
            let on_eof = if exec.body.tty { EofAction::Ignore } else { EofAction::CloseStdin };
            ClientInput::Forward { on_eof, keys: exec.body.tty.then(|| Scanner::new(exec.keys.clone())) }
        } else {
            ClientInput::Discard
        };
        let (engine, entry, id) = (self.clone(), entry.clone(), exec.id.clone());
        // Clients query the exit code as soon as the output ends.
        let mut state = exec.state.subscribe();
        let exited =
            async move { drop(state.wait_for(|state| matches!(state, ExecState::Exited { .. })).await) };
        Ok(Session::new(stream, input, exec.body.tty)
            .with_end_event(exited)
            .on_detach(move || engine.publish_event(&entry, Action::ExecDetach, [("execID", id)])))
    }

    /// Marks an exec instance as running, and records its exit in the background.
    fn exec_monitor(&self, entry: Arc<ContainerEntry>, exec: Arc<ExecInstance>, pid: i32) {
        exec.state.send_replace(ExecState::Running { pid });
        let engine = self.clone();
        // Completes when the process exits, at the latest with its container.
        tokio::spawn(async move {
            let code = engine.containers().exec_wait(&entry.id, &exec.id).await.unwrap_or(EXIT_CODE_KILLED);
            exec.set_exited(code);
            let attributes = [("execID", exec.id.clone()), ("exitCode", code.to_string())];
            engine.publish_event(&entry, Action::ExecDie, attributes);
        });
    }

    /// Resizes the terminal of an exec process, after waiting for a start in progress.
    pub async fn exec_resize(&self, id: &str, size: TerminalSize) -> Result<(), Error> {
        let exec = self.find_exec(id).await?;
        let mut state = exec.state.subscribe();
        let started = state.wait_for(|state| !matches!(state, ExecState::Created | ExecState::Starting));
        match timeout(START_TIMEOUT, started).await.map(|state| state.is_ok()) {
            Ok(true) => Ok(self.containers().exec_resize(&exec.container, &exec.id, size).await?),
            Ok(false) | Err(_) => Err(Error::invalid("timeout waiting for exec session ready")),
        }
    }

    /// Returns the state of an exec instance.
    pub async fn exec_inspect(&self, id: &str) -> Result<ExecInspect, Error> {
        Ok(inspect(&*self.find_exec(id).await?))
    }

    /// Returns the IDs of the exec processes that are running in a container.
    pub(crate) fn running_execs(&self, container: &ContainerId) -> Vec<String> {
        self.inner.execs.running_in(container)
    }

    /// Returns an exec instance. One from before a restart of the daemon is recovered from its running container.
    async fn find_exec(&self, id: &str) -> Result<Arc<ExecInstance>, Error> {
        if let Some(exec) = self.inner.execs.get(id) {
            self.entry(&exec.container).map_err(|_| no_such_exec(id))?;
            return Ok(exec);
        }
        let running =
            self.table().all().into_iter().filter(|entry| entry.lifecycle().state == LifecycleState::Running);
        for entry in running.collect::<Vec<_>>() {
            let Ok(status) = self.containers().exec_status(&entry.id, id).await else { continue };
            let body = ExecBody { attach_stdout: true, attach_stderr: true, ..ExecBody::default() };
            let exec = ExecInstance::new(id.to_owned(), entry.id.clone(), body, DetachKeys::default());
            let registered = self.inner.execs.insert(exec.clone());
            if !Arc::ptr_eq(&registered, &exec) {
                return Ok(registered);
            }
            match status {
                ExecStatus::Running { pid } => self.exec_monitor(entry, exec.clone(), pid),
                ExecStatus::Ended { code } => exec.set_exited(code),
            }
            return Ok(exec);
        }
        Err(no_such_exec(id))
    }

    fn check_can_exec(&self, entry: &ContainerEntry, name: &str) -> Result<(), Error> {
        self.check_running(entry)?;
        if self.is_paused(&entry.id) {
            return Err(Error::conflict(format!(
                "container {name} is paused, unpause the container before exec"
            )));
        }
        Ok(())
    }
}

/// Returns the specification of the process; unset values are inherited from the container.
pub(crate) fn process_spec(spec: &Spec, body: &ExecBody) -> Process {
    let has_term_variable = |env: &[String]| env.iter().any(|pair| pair.starts_with("TERM="));
    let mut env = body.env.clone();
    if body.tty && !has_term_variable(&spec.env) && !has_term_variable(&env) {
        env.push("TERM=xterm".to_owned());
    }
    Process {
        args: body.cmd.clone().unwrap_or_default(),
        env,
        cwd: body.working_dir.clone(),
        user: body.user.clone(),
        groups: spec.groups.clone(),
        tty: body.tty,
        size: body.console_size.map(terminal_size),
        privileged: body.privileged,
        streams: Streams { stdin: body.attach_stdin, stdout: body.attach_stdout, stderr: body.attach_stderr },
    }
}

fn inspect(exec: &ExecInstance) -> ExecInspect {
    let ExecBody { user, privileged, tty, attach_stdin, attach_stderr, attach_stdout, cmd, .. } = &exec.body;
    let (running, exit_code, pid) = match *exec.state.borrow() {
        ExecState::Created | ExecState::Starting => (false, None, 0),
        ExecState::Running { pid } => (true, None, pid),
        ExecState::Exited { code, .. } => (false, Some(code.into()), 0),
    };
    let (entrypoint, arguments) = match cmd.as_deref() {
        Some([program, arguments @ ..]) => (program.clone(), arguments.to_vec()),
        Some([]) | None => (String::new(), Vec::new()),
    };
    ExecInspect {
        id: exec.id.clone(),
        running,
        exit_code,
        process_config: ExecProcess {
            tty: *tty,
            entrypoint,
            arguments,
            privileged: Some(*privileged),
            user: user.clone(),
        },
        open_stdin: *attach_stdin,
        open_stderr: *attach_stderr,
        open_stdout: *attach_stdout,
        can_remove: exit_code.is_some(),
        container_id: exec.container.to_string(),
        detach_keys: exec.keys.to_base64(),
        pid: pid.into(),
    }
}

/// Returns the error of a failed execution, with the exit code to report.
fn execution_error(error: container::Error) -> (Error, i32) {
    match error {
        container::Error::Command { message, code, .. } => (Error::invalid(message), code),
        other => (other.into(), EXIT_CODE_NOT_EXECUTED),
    }
}

fn no_such_exec(id: &str) -> Error {
    Error::not_found(format!("No such exec instance: {id}"))
}

/// Returns the command line as shown in events.
fn command_line(body: &ExecBody) -> String {
    match body.cmd.as_deref() {
        Some([program, arguments @ ..]) => format!("{program} {}", arguments.join(" ")),
        Some([]) | None => String::new(),
    }
}

/// Returns a random id that suits a container too.
pub(crate) fn new_id() -> String {
    let mut bytes = [0; 32];
    loop {
        rand::rng().fill_bytes(&mut bytes);
        let id = hex::encode(bytes);
        if model::is_usable_as_hostname(&id) {
            return id;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[test]
    fn tty_exec_defaults_term_to_xterm() {
        for (container_env, exec_env, tty, expected) in [
            ("PATH=/bin", "A=1", false, "A=1"),
            ("PATH=/bin", "A=1", true, "A=1 TERM=xterm"),
            ("TERM=vt100", "", true, ""),
            ("PATH=/bin", "TERM=linux", true, "TERM=linux"),
        ] {
            let spec = Spec { env: words(container_env), ..Spec::default() };
            let body = ExecBody { env: words(exec_env), tty, ..ExecBody::default() };
            assert_eq!(process_spec(&spec, &body).env.join(" "), expected);
        }
    }

    #[test]
    fn exec_inspect_matches_docker() {
        let body = ExecBody { cmd: Some(words("ls -l /")), attach_stdout: true, ..ExecBody::default() };
        let exec = ExecInstance::new(
            "e1".into(),
            ContainerId::new("c1"),
            body,
            DetachKeys::parse("ctrl-p,a").unwrap(),
        );

        let created = inspect(&exec);
        exec.state.send_replace(ExecState::Running { pid: 42 });
        let running = inspect(&exec);
        exec.set_exited(3);
        let ended = inspect(&exec);

        assert_eq!((created.running, created.exit_code, created.pid), (false, None, 0));
        assert_eq!((running.running, running.exit_code, running.pid), (true, None, 42));
        assert_eq!((ended.running, ended.exit_code, ended.can_remove), (false, Some(3), true));
        assert_eq!((&*ended.process_config.entrypoint, ended.process_config.arguments.len()), ("ls", 2));
        assert_eq!((ended.open_stdin, ended.open_stdout, &*ended.detach_keys), (false, true, "EGE="));
        assert_eq!(command_line(&exec.body), "ls -l /");
    }
}
