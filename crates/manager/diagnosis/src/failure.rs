//! The cause, evidence and remedy for a task that has failed.

use model::{EndCause, ErrorDetail, KeptImageId, ProjectArchive, Task, TaskSpec, TaskState};
use problem::node_report::Reports;
use problem::node_report::task::{FailedCheck, LastOutput};
use problem::{Detected, Kind, Remedy, command_line};

use crate::exit_status;
use crate::replicas::Replicas;

const MEBIBYTE: u64 = 1 << 20;

/// A task that has ended without a request, or that runs with a fault.
pub(crate) struct Failure<'a> {
    replicas: &'a Replicas<'a>,
    task: &'a Task,
    spec: &'a TaskSpec,
    cause: EndCause,
}

impl<'a> Failure<'a> {
    pub fn new(replicas: &'a Replicas<'a>, task: &'a Task) -> Self {
        Self::with_cause(replicas, task, task.end_cause().unwrap_or(EndCause::Exit))
    }

    pub fn with_cause(replicas: &'a Replicas<'a>, task: &'a Task, cause: EndCause) -> Self {
        let template = replicas.view.template(task.template_id());
        let spec = template.map_or(&replicas.service.spec.task, |template| &template.task);
        Self { replicas, task, spec, cause }
    }

    /// Returns a phrase that says what has happened.
    pub fn describe(&self) -> String {
        match self.task.status.err.detail().and_then(describe_detail) {
            Some(detail) => format!("{}: {detail}", self.describe_cause()),
            None => self.describe_cause(),
        }
    }

    fn describe_cause(&self) -> String {
        let status = &self.task.status;
        let killed = if status.state.is_terminal() { "it" } else { "one of its processes" };
        match (self.cause, self.memory_limit()) {
            (EndCause::Exit, _) => match status.container.map_or(0, |container| container.exit_code) {
                0 if status.state != TaskState::Complete => format!("its program failed: {}", status.err),
                code => format!("its program exited with {}", exit_status::describe(code.into())),
            },
            (EndCause::OutOfMemory, Some(limit)) => {
                format!("{killed} was killed at its memory limit of {} MiB (OOM)", limit.div_ceil(MEBIBYTE))
            }
            (EndCause::OutOfMemory, None) => {
                format!("{killed} was killed because its node ran out of memory (OOM)")
            }
            (EndCause::Unhealthy, _) => "its health check failed".to_owned(),
            (EndCause::ImageUnavailable, _) => "its image cannot be pulled".to_owned(),
            (EndCause::CredentialsRefused, _) => {
                "the registry of its image refuses the credentials".to_owned()
            }
            (EndCause::NotExecutable, _) => "its program cannot be executed".to_owned(),
            (EndCause::UnknownUser, _) => "its user or group does not exist in the image".to_owned(),
            (EndCause::MissingBindSource, _) if self.lacks_files() => {
                "the source of a bind mount is empty, and had files on another node".to_owned()
            }
            (EndCause::MissingBindSource, _) => "the source of a bind mount does not exist".to_owned(),
            (EndCause::HostPortInUse, _) => "a port that it publishes with mode=host is taken".to_owned(),
            (EndCause::User, _) => format!(
                "it was stopped by a user, and exited with status {}",
                status.container.map_or(0, |container| container.exit_code)
            ),
            (EndCause::Cluster, _) => "it was stopped by the cluster".to_owned(),
            (EndCause::HostShutdown, _) => "its host was shut down".to_owned(),
            (EndCause::Fenced, _) => "it was stopped by fencing".to_owned(),
            (EndCause::StartFailed, _) => "its container cannot be started".to_owned(),
        }
    }

    /// Returns the next step for its cause.
    pub fn advice(&self) -> String {
        let (view, spec, node) =
            (self.replicas.view, &self.replicas.service.spec, self.replicas.node_name(self.task));
        let is_lost_archive = |name: &str| {
            let kept = KeptImageId::of_image(name).and_then(|id| view.kept_image_by_id(id));
            ProjectArchive::parse(name).is_some()
                && !view.has_filled_volumes(&spec.task, name)
                && kept.is_some_and(|image| !image.holders().any(|holder| view.is_node_up(holder)))
        };
        if self.cause == EndCause::ImageUnavailable && spec.task.images().any(is_lost_archive) {
            return "deploy the stack again, which uploads the missing project files".to_owned();
        }
        if self.cause == EndCause::MissingBindSource
            && let Some(earlier) = self.earlier_node()
        {
            return format!(
                "the replica has run with the files of {earlier}: return it to that node with a constraint, or copy them to {node}"
            );
        }
        let of_detail = self.task.status.err.detail().and_then(|detail| detail_advice(detail, &node));
        of_detail
            .or_else(|| self.end_advice().map(str::to_owned))
            .unwrap_or_else(|| advice(self.cause, self.replicas.name(), &node))
    }

    fn lacks_files(&self) -> bool {
        matches!(self.task.status.err.detail(), Some(ErrorDetail::MissingDirectoryData { .. }))
    }

    /// Returns the step that follows from the way in which the program has ended.
    fn end_advice(&self) -> Option<&'static str> {
        if self.cause == EndCause::OutOfMemory {
            let text = "reserve what it needs with --reserve-memory, and set --limit-memory on the services of that node";
            self.memory_limit().is_none().then_some(text)
        } else if self.replicas.has_finished(self.task) {
            Some(
                "keep the program in the foreground; if it is meant to end, set --restart-condition on-failure",
            )
        } else if self.task.status.state == TaskState::Complete {
            Some("keep the program running in the foreground, since it has clients")
        } else {
            exit_status::advice(self.task.status.container?.exit_code.into())
                .filter(|_| self.cause == EndCause::Exit)
        }
    }

    /// Returns its node and its error.
    pub fn last_error(&self) -> String {
        let status = &self.task.status;
        let error = if status.err.is_empty() { &status.message } else { &status.err };
        format!("last on {}: {error}", self.replicas.node_name(self.task))
    }

    /// Returns a remedy without a command, since a failure does not tell which setting would work.
    pub fn remedy(&self, reports: &Reports) -> Remedy {
        if let Some(wait) = self.replicas.wait_for_update(self.task) {
            return wait;
        }
        let is_unexplained = self.cause == EndCause::Exit && self.end_advice().is_none();
        if is_unexplained && self.last_output(reports).is_some_and(|it| it.log.is_empty()) {
            return Remedy::advice(
                "make the program write its errors to standard error, since its log is empty",
            );
        }
        match self.cause == EndCause::MissingBindSource {
            true => {
                Remedy::new(self.advice(), "with an empty directory at that path, the task lacks its data")
            }
            false => Remedy::advice(self.advice()),
        }
    }

    /// Adds the error, and what the task and its health check have written.
    pub fn add_evidence(&self, problem: Detected, reports: &Reports) -> Detected {
        let mut problem = problem.evidence([self.last_error()]);
        let Some(LastOutput { log, failed_check }) = self.last_output(reports) else { return problem };
        problem = problem.output(self.masked(log));
        match failed_check {
            Some(check) if self.cause == EndCause::Unhealthy => self.add_check(problem, check),
            _ => problem,
        }
    }

    /// Adds the command and the result of a health check.
    pub fn add_check(&self, problem: Detected, check: &FailedCheck) -> Detected {
        let end = match check.exit_code {
            Some(code) => format!("the health check exited with status {code}"),
            None => "the health check timed out, or could not be executed".to_owned(),
        };
        // The command counts as output, since it may contain a password.
        let command = match self.spec.container.healthcheck.as_ref().map_or(&[][..], |check| &check.test) {
            [] | [_] => "health check of the image:".to_owned(),
            [_, line] => format!("health check `{line}`:"),
            [_, words @ ..] => format!("health check `{}`:", command_line(words)),
        };
        problem.evidence([end]).output(self.masked([&command].into_iter().chain(&check.output)))
    }

    fn masked<'l>(&self, lines: impl IntoIterator<Item = &'l String>) -> Vec<String> {
        let mask = self.replicas.view.secret_mask(self.task);
        lines.into_iter().map(|line| mask.apply(line)).collect()
    }

    /// Returns the newest output of a task that has failed in the same way. The report arrives later than the status.
    fn last_output<'r>(&self, reports: &'r Reports) -> Option<&'r LastOutput> {
        let key = |task: &Task| (task.spec_version, task.run, task.status.state);
        let tasks = self.replicas.view.tasks_of_service(self.task.service);
        let alike =
            tasks.filter(|task| key(task) == key(self.task) && task.status.err == self.task.status.err);
        let outputs = alike.filter_map(|task| {
            Some((task.status.at, reports.get(&task.node?)?.tasks.failures.get(&task.id.to_string())?))
        });
        outputs.max_by_key(|(at, _)| *at).map(|(_, output)| output)
    }

    fn memory_limit(&self) -> Option<u64> {
        Some(self.spec.resources.as_ref()?.limits.as_ref()?.memory_bytes).filter(|bytes| *bytes > 0)
    }

    /// Returns another node on which the replica has run with the same mounts.
    fn earlier_node(&self) -> Option<String> {
        let (view, task) = (self.replicas.view, self.task);
        let has_same_mounts = |other: &Task| {
            view.template(other.template_id())
                .is_some_and(|template| template.task.container.mounts == self.spec.container.mounts)
        };
        let earlier = view.tasks_of_slot(task.service, task.slot).filter(|other| {
            task.slot > 0
                && other.node != task.node
                && other.status.container.is_some()
                && has_same_mounts(other)
        });
        earlier.max_by_key(|other| other.meta.created_at).map(|other| self.replicas.node_name(other))
    }
}

/// Returns the kind of the problem of a service whose tasks are restarted for this cause.
pub(crate) fn kind_of(cause: EndCause) -> Kind {
    match cause {
        EndCause::Exit | EndCause::User | EndCause::Cluster | EndCause::Fenced | EndCause::HostShutdown => {
            Kind::CrashLoop
        }
        EndCause::OutOfMemory => Kind::OutOfMemory,
        EndCause::Unhealthy => Kind::Unhealthy,
        EndCause::ImageUnavailable | EndCause::CredentialsRefused => Kind::ImageUnavailable,
        EndCause::NotExecutable
        | EndCause::UnknownUser
        | EndCause::MissingBindSource
        | EndCause::HostPortInUse
        | EndCause::StartFailed => Kind::StartFailed,
    }
}

/// Returns what a detail adds to the cause of an end.
fn describe_detail(detail: &ErrorDetail) -> Option<String> {
    let text = match detail {
        ErrorDetail::ImageNotFound => "it does not exist",
        ErrorDetail::RegistryUnreachable => "its registry is unreachable",
        ErrorDetail::RegistryRateLimited => "its registry limits the rate of pulls",
        ErrorDetail::ImageOnLostNode => "the node that has it is unavailable",
        ErrorDetail::ProgramNotFound => "the image does not contain it",
        ErrorDetail::MissingInterpreter { interpreter, has_crlf: true } => {
            return Some(format!("the script for {} has CRLF line endings", interpreter.escape_debug()));
        }
        ErrorDetail::MissingInterpreter { interpreter, has_crlf: false } => {
            return Some(format!(
                "it exists, but the image lacks its interpreter {}",
                interpreter.escape_debug()
            ));
        }
        ErrorDetail::OtherArchitecture { program, node } => {
            return Some(format!("it is built for {program}, and its node is {node}"));
        }
        ErrorDetail::LogCollectorUnreachable => "its log collector is unreachable",
        ErrorDetail::ImageUnauthorized
        | ErrorDetail::NotExecutable
        | ErrorDetail::MissingBindSource { .. }
        | ErrorDetail::MissingDirectoryData { .. }
        | ErrorDetail::SubnetExhausted { .. } => return None,
    };
    Some(text.to_owned())
}

/// Returns the next step for a detail, unless that of its cause applies.
pub(crate) fn detail_advice(detail: &ErrorDetail, node: &str) -> Option<String> {
    Some(match detail {
        ErrorDetail::ImageNotFound => {
            "push or load that image, or correct its name and tag with --image".to_owned()
        }
        ErrorDetail::RegistryUnreachable => {
            format!("start the registry and let {node} reach it, or correct its address with --image")
        }
        ErrorDetail::RegistryRateLimited => {
            "wait, store a login for a higher limit, or set registry-mirrors in the settings of the daemons"
                .to_owned()
        }
        ErrorDetail::ImageOnLostNode => {
            "start the node that has the image, or build or load it again".to_owned()
        }
        ErrorDetail::NotExecutable => {
            "make it an executable file with `chmod +x`; a script needs a first line such as #!/bin/sh"
                .to_owned()
        }
        ErrorDetail::MissingInterpreter { has_crlf: true, .. } => {
            "convert the script to LF line endings; `eol=lf` in .gitattributes keeps them".to_owned()
        }
        ErrorDetail::MissingInterpreter { interpreter, has_crlf: false } => {
            format!("install {} in the image, or use a base image that has it", interpreter.escape_debug())
        }
        ErrorDetail::OtherArchitecture { program, node } => {
            format!("build it for linux/{node}, or add the constraint node.platform.arch=={program}")
        }
        ErrorDetail::MissingBindSource { path, is_target_file: true } => {
            format!("provide the file {} on {node}, or replace the mount with a config", path.escape_debug())
        }
        ErrorDetail::LogCollectorUnreachable => {
            format!("start the collector and let {node} reach it, or correct its address with --log-opt")
        }
        ErrorDetail::MissingDirectoryData { path } => {
            format!("put the files of {} on {node}", path.escape_debug())
        }
        ErrorDetail::SubnetExhausted { network } => format!(
            "scale down a service on {network}, or replace the network: create an overlay with a larger --subnet and the \
             same options, give it to all these services with --network-add, then use --network-rm {network}"
        ),
        ErrorDetail::ImageUnauthorized
        | ErrorDetail::ProgramNotFound
        | ErrorDetail::MissingBindSource { is_target_file: false, .. } => return None,
    })
}

/// Returns the next step for a task of this service that has ended on this node.
pub(crate) fn advice(cause: EndCause, service: &str, node: &str) -> String {
    match cause {
        EndCause::Exit => {
            format!("`drover service logs {service}` shows all of its output")
        }
        EndCause::OutOfMemory => "give it more memory with --limit-memory, or make it use less".to_owned(),
        EndCause::Unhealthy => {
            "a slow start needs a longer --health-start-period; if the check itself is wrong, replace it with --health-cmd"
                .to_owned()
        }
        EndCause::ImageUnavailable => format!(
            "correct the name with --image, or make that image available to {node}; a private registry needs \
             `registry login` or --with-registry-auth"
        ),
        EndCause::CredentialsRefused => {
            "renew the credentials with `registry login`, or those of the service with --with-registry-auth; if they are \
             valid, check the name of the image and their access to it"
                .to_owned()
        }
        EndCause::NotExecutable => "name a program of the image with --args or --entrypoint".to_owned(),
        EndCause::UnknownUser => "name a user and group of the image, or numeric ids, with --user".to_owned(),
        EndCause::MissingBindSource => {
            format!("provide the file, socket or directory with its data on {node}, or correct the path with --mount-add")
        }
        EndCause::HostPortInUse => {
            format!(
                "stop the program that has the port on {node}, which `ss -lntup` shows there, or publish another port"
            )
        }
        EndCause::Fenced => format!("check the connection from {node} to the managers"),
        EndCause::StartFailed => {
            format!(
                "`drover service history {service}` shows what has changed; the daemon of {node} logs the start"
            )
        }
        EndCause::User | EndCause::Cluster | EndCause::HostShutdown => format!(
            "find out what has stopped it on {node}: `drover events` shows commands, `last reboot` restarts"
        ),
    }
}
