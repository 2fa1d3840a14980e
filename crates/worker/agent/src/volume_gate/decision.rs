//! Decides for which other writer of its volumes a task waits; pure.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Task, TaskId, TaskState, TaskTemplate};

use crate::runtime::{DatabasePresence, VolumeUser};

/// The pause between two checks for an older server, for each writer that may be one. It bounds the load of many replicas.
const SERVER_CHECK_PAUSE: Duration = Duration::from_millis(250);
const SERVER_CHECK_PAUSE_MAX: Duration = Duration::from_secs(5);

/// The tasks of a node, without those that are removed with their service or slot.
pub(super) type AssignedTasks = BTreeMap<TaskId, AssignedTask>;

/// What the decision needs of an assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct AssignedTask {
    pub is_desired: bool,
    /// Set unless it belongs to a job or to a declared sidecar.
    is_server: bool,
    is_init_container: bool,
    program: Vec<String>,
    /// The programs of the tasks that were stopped because they opened its database.
    second_servers: Vec<Vec<String>>,
    excludes_other_servers: bool,
}

impl AssignedTask {
    pub fn new(task: &Task, template: Option<&TaskTemplate>, former: Option<&Self>) -> Option<Self> {
        let is_sidecar = template.is_some_and(|it| it.service_labels.extensions().accepts_two_writers);
        (task.desired_state != TaskState::Remove).then(|| Self {
            is_desired: !task.desired_state.is_stop(),
            is_server: !task.is_job && !is_sidecar,
            is_init_container: template.is_some_and(|it| it.task.is_init_container()),
            program: template.map(|it| it.task.container.program()).unwrap_or_default(),
            second_servers: former.map(|it| it.second_servers.clone()).unwrap_or_default(),
            excludes_other_servers: template.is_some_and(|it| it.excludes_other_servers),
        })
    }

    /// Returns `true` if this task must not start beside the other one.
    fn excludes(&self, other: &Self, user: &VolumeUser) -> bool {
        let is_same_program = user.is_same_service || self.program == other.program;
        let was_second_server = other.second_servers.contains(&self.program);
        let is_same_server =
            is_same_program || user.processes.has_same_executable_and_target || was_second_server;
        // The spec of a database with a start script looks like that of an init container.
        let is_other_idle =
            other.is_init_container && !user.processes.has_database_open && !user.processes.is_starting;
        let may_serve_same_database = match user.database {
            DatabasePresence::None => false,
            DatabasePresence::Pending => is_same_program,
            DatabasePresence::Nested if user.processes.has_other_directory => was_second_server,
            DatabasePresence::Nested => is_same_server,
            DatabasePresence::Whole => is_same_server || !self.is_init_container && !is_other_idle,
        };
        may_serve_same_database && self.is_guarded_from(other, user)
    }

    fn is_guarded_from(&self, other: &Self, user: &VolumeUser) -> bool {
        (self.is_server && other.is_server)
            && (user.is_same_service || self.excludes_other_servers || other.excludes_other_servers)
    }
}

/// The reason why a task waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait<'a> {
    /// This user is about to stop.
    Stopping(&'a VolumeUser),
    /// This user may be about to open a database.
    Starting(&'a VolumeUser),
    /// This user is the server of an exclusive directory.
    Server(&'a VolumeUser),
}

/// Returns what the start of a task waits for.
pub(super) fn before_start<'a>(
    own: &AssignedTask,
    tasks: &AssignedTasks,
    users: &'a [VolumeUser],
) -> Option<Wait<'a>> {
    for user in users.iter().filter(|user| user.is_writer) {
        let has_database = matches!(user.database, DatabasePresence::Nested | DatabasePresence::Whole);
        match tasks.get(&user.task).filter(|other| other.is_desired) {
            Some(other) if own.excludes(other, user) => {
                let is_server =
                    has_database && (user.processes.has_database_open || !other.is_init_container);
                return Some(if is_server { Wait::Server(user) } else { Wait::Starting(user) });
            }
            None if has_database || may_replace(user, tasks, users) => {
                return Some(Wait::Stopping(user));
            }
            Some(_) | None => {}
        }
    }
    None
}

/// Returns the older server for which a running task has to stop, and records that its successors have to wait.
pub(super) fn yield_to_older_server<'a>(
    task: TaskId,
    tasks: &mut AssignedTasks,
    users: &'a [VolumeUser],
) -> Option<&'a VolumeUser> {
    let own = tasks.get(&task)?.clone();
    let mut servers =
        users.iter().filter(|it| it.is_writer && it.is_older && it.processes.has_same_database_open);
    let server = servers.find(|user| {
        tasks.get(&user.task).is_some_and(|it| it.is_desired && own.is_guarded_from(it, user))
    })?;
    tasks.get_mut(&server.task)?.second_servers.push(own.program);
    Some(server)
}

/// Returns the time until a task checks for an older server again, or `None` if there can be none.
pub(super) fn server_check_pause(users: &[VolumeUser]) -> Option<Duration> {
    let older = || users.iter().filter(|user| user.is_writer && user.is_older);
    let possible_servers = older().filter(|it| {
        it.is_same_service || it.processes.has_same_executable_and_target || it.processes.has_database_open
    });
    match possible_servers.map(|_| SERVER_CHECK_PAUSE).sum::<Duration>() {
        Duration::ZERO => older().next().map(|_| SERVER_CHECK_PAUSE_MAX),
        pause => Some(pause.min(SERVER_CHECK_PAUSE_MAX)),
    }
}

/// Returns `true` if a task may be the replacement of a stopping writer. Their volume may hold an unknown database.
fn may_replace(stopping: &VolumeUser, tasks: &AssignedTasks, users: &[VolumeUser]) -> bool {
    if stopping.is_same_service {
        // A replica that keeps running shows that the service shares the volume.
        let mut replicas = users.iter().filter(|user| user.is_same_service && user.volume == stopping.volume);
        return !replicas.any(|replica| is_desired(tasks, replica));
    }
    let is_removed = !tasks.contains_key(&stopping.task);
    is_removed && stopping.is_first_use
}

pub(super) fn is_desired(tasks: &AssignedTasks, user: &VolumeUser) -> bool {
    tasks.get(&user.task).is_some_and(|task| task.is_desired)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::ObservedProcesses;

    fn assigned(words: &str) -> AssignedTask {
        AssignedTask {
            is_desired: !words.contains("stopping"),
            is_server: !words.contains("job"),
            is_init_container: words.contains("init"),
            program: vec![
                if words.contains("chown") || words.contains("web") { "other" } else { "db" }.to_owned(),
            ],
            second_servers: Vec::new(),
            excludes_other_servers: !words.contains("older"),
        }
    }

    /// Returns the comma-separated users of the volume of a task.
    fn beside(own: &str, others: &str) -> (AssignedTasks, Vec<VolumeUser>) {
        let (mut tasks, mut users) = (AssignedTasks::new(), Vec::new());
        for (words, task) in others.split(',').zip((1..).map(TaskId::from_bits)) {
            if !words.contains("removed") {
                tasks.insert(task, assigned(words));
            }
            users.push(VolumeUser {
                task,
                container: words.to_owned(),
                volume: "data".to_owned(),
                is_writer: !words.contains("reader"),
                database: match own.split(' ').next() {
                    Some("exclusive") => DatabasePresence::Whole,
                    Some("nested") => DatabasePresence::Nested,
                    Some("pending") => DatabasePresence::Pending,
                    _ => DatabasePresence::None,
                },
                processes: ObservedProcesses {
                    is_starting: words.contains("starting"),
                    has_database_open: words.contains("open"),
                    has_same_database_open: words.contains("both"),
                    has_other_directory: words.contains("elsewhere"),
                    has_same_executable_and_target: words.contains("executable"),
                },
                is_older: !words.contains("younger"),
                is_same_service: words.contains("replica"),
                is_first_use: own.contains("first"),
                has_other_options: false,
            });
        }
        (tasks, users)
    }

    fn decide(own: &str, others: &str) -> &'static str {
        let (tasks, users) = beside(own, others);
        match before_start(&assigned(own), &tasks, &users) {
            None => "starts",
            Some(Wait::Stopping(_)) => "waits",
            Some(Wait::Starting(_)) => "waits a moment",
            Some(Wait::Server(_)) => "second server",
        }
    }

    #[test]
    fn task_on_a_shared_volume_waits_only_for_what_it_replaces() {
        for (own, others, expected) in [
            ("", "worker, replica", "starts"),
            ("first", "stopping worker", "starts"),
            ("", "removed worker", "starts"),
            ("first", "removed worker", "waits"),
            ("", "stopping replica", "waits"),
            ("", "removed replica, worker", "waits"),
            ("", "stopping replica, replica", "starts"),
        ] {
            assert_eq!(decide(own, others), expected, "{own} beside {others}");
        }
    }

    #[test]
    fn nested_database_excludes_only_its_own_program() {
        for (own, others, expected) in [
            ("nested", "replica", "second server"),
            ("nested", "renamed", "second server"),
            ("nested", "replica elsewhere, executable elsewhere", "starts"),
            ("nested", "replica elsewhere, replica", "second server"),
            ("exclusive", "replica elsewhere", "second server"),
            ("nested", "removed", "waits"),
            ("nested web", "server", "starts"),
            ("nested web", "renamed executable", "second server"),
            ("pending web", "executable", "starts"),
            ("nested job", "server", "starts"),
            ("pending", "replica", "waits a moment"),
            ("pending web", "server", "starts"),
            ("pending job", "job replica", "starts"),
        ] {
            assert_eq!(decide(own, others), expected, "{own} beside {others}");
        }
    }

    #[test]
    fn younger_server_of_a_database_stops_and_its_successor_waits() {
        for (own, other, stops) in [
            ("nested", "replica open both", true),
            ("nested web", "open both", true),
            ("nested", "open both elsewhere", true),
            ("exclusive init web", "open both", true),
            ("nested", "replica open both younger", false),
            ("nested", "replica open both stopping", false),
            ("nested", "replica open", false),
            ("nested job", "open both", false),
            ("nested", "job open both", false),
        ] {
            let (mut tasks, users) = beside(own, other);
            let id = TaskId::from_bits(9);
            tasks.insert(id, assigned(own));

            assert_eq!(
                yield_to_older_server(id, &mut tasks, &users).is_some(),
                stops,
                "{own} beside {other}"
            );
            if stops {
                assert_eq!(before_start(&assigned(own), &tasks, &users), Some(Wait::Server(&users[0])));
            }
        }
    }

    #[test]
    fn task_checks_often_only_beside_a_possible_server() {
        for (others, millis) in [
            ("replica", Some(250)),
            ("executable, worker", Some(250)),
            ("open, replica, younger replica", Some(500)),
            (["replica"; 21].join(",").as_str(), Some(5000)),
            ("worker", Some(5000)),
            ("younger replica open, reader replica", None),
        ] {
            let (_, users) = beside("", others);
            assert_eq!(server_check_pause(&users), millis.map(Duration::from_millis), "{others}");
        }
    }

    #[test]
    fn exclusive_directory_has_one_server() {
        for (own, others, expected) in [
            ("", "renamed", "second server"),
            ("", "older", "second server"),
            ("older", "renamed", "second server"),
            ("older", "older replica", "second server"),
            ("older", "older", "starts"),
            ("", "replica", "second server"),
            ("job", "server", "starts"),
            ("", "job, reader, stopping reader", "starts"),
            ("", "stopping job", "waits"),
            ("web", "server", "second server"),
            ("init chown", "server", "starts"),
            ("", "init chown", "starts"),
            ("init", "init renamed open", "second server"),
            ("init chown", "init replica open", "second server"),
            ("web", "init open", "second server"),
            ("init web", "init open executable", "second server"),
            ("init chown", "init open", "starts"),
            ("", "init chown starting", "waits a moment"),
        ] {
            assert_eq!(decide(&format!("exclusive {own}"), others), expected, "{own} beside {others}");
        }
    }
}
