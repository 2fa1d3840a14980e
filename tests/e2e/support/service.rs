//! Services, and their tasks as listed by `service ps`.

use std::collections::BTreeSet;
use std::time::Duration;

use super::lab::Lab;
use super::wait::eventually;

/// A task, as listed by `service ps`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Task {
    pub id: String,
    pub name: String,
    pub node: String,
    pub image: String,
    pub desired: String,
    pub state: String,
    pub error: String,
}

impl Task {
    /// Returns `true` if the task is running, and this is its desired state.
    pub fn is_running(&self) -> bool {
        self.desired == "Running" && self.state.starts_with("Running ")
    }

    fn parse(line: &str) -> Option<Self> {
        let mut columns = line.split('|').map(str::to_owned);
        Some(Self {
            id: columns.next()?,
            name: columns.next()?.trim_start_matches([' ', '\\', '_']).to_owned(),
            node: columns.next()?,
            image: columns.next()?,
            desired: columns.next()?,
            state: columns.next()?,
            error: columns.next()?.trim_matches('"').to_owned(),
        })
    }
}

/// A service, with the host on which commands about it run.
#[derive(Clone, Copy)]
pub struct Service<'a> {
    lab: &'a Lab,
    host: &'a str,
    name: &'a str,
}

impl<'a> Service<'a> {
    /// Returns a handle on an existing service.
    pub fn named(lab: &'a Lab, host: &'a str, name: &'a str) -> Self {
        Self { lab, host, name }
    }

    /// Creates a service without waiting for its tasks. `args` are further flags, the image and its arguments.
    #[track_caller]
    pub fn create(lab: &'a Lab, host: &'a str, name: &'a str, args: &str) -> Self {
        lab.drover(host, &format!("service create --detach --name {name} {args}")).success();
        Self { lab, host, name }
    }

    /// Creates a service like [`Service::create`], for a program that ignores SIGTERM as process 1, such as `sleep`. Each
    /// stop of a task would otherwise take ten seconds.
    #[track_caller]
    pub fn create_with_quick_stop(lab: &'a Lab, host: &'a str, name: &'a str, args: &str) -> Self {
        Self::create(lab, host, name, &format!("--stop-grace-period 1s {args}"))
    }

    /// Returns a handle on the same service that uses another host.
    pub fn on_host(self, host: &'a str) -> Self {
        Self { host, ..self }
    }

    /// Returns all tasks of the service, including ended ones.
    pub fn tasks(&self) -> Result<Vec<Task>, String> {
        let format = "{{.ID}}|{{.Name}}|{{.Node}}|{{.Image}}|{{.DesiredState}}|{{.CurrentState}}|{{.Error}}";
        let args = ["drover", "service", "ps", self.name, "--no-trunc", "--format", format];
        Ok(self.lab.run(self.host, &args).into_result()?.lines().filter_map(Task::parse).collect())
    }

    /// Waits until the tasks satisfy a predicate, and returns them with the elapsed time.
    #[track_caller]
    pub fn wait_until(&self, condition: &str, predicate: impl Fn(&[Task]) -> bool) -> (Vec<Task>, Duration) {
        eventually(&format!("{}: {condition}", self.name), || {
            let tasks = self.tasks()?;
            if predicate(&tasks) { Ok(tasks) } else { Err(format!("{tasks:#?}")) }
        })
    }

    /// Waits until exactly `count` tasks run and no others are desired, and returns them with the elapsed time.
    #[track_caller]
    pub fn wait_until_running(&self, count: usize) -> (BTreeSet<Task>, Duration) {
        let is_desired = |task: &&Task| matches!(task.desired.as_str(), "Running" | "Ready");
        let (tasks, time) = self.wait_until(&format!("{count} tasks running"), |tasks| {
            let desired: Vec<&Task> = tasks.iter().filter(is_desired).collect();
            desired.len() == count && desired.iter().all(|task| task.is_running())
        });
        (tasks.into_iter().filter(Task::is_running).collect(), time)
    }

    /// Waits until the error of a task contains a text, and returns the task.
    #[track_caller]
    pub fn wait_for_error(&self, text: &str) -> Task {
        let has_error = |task: &Task| task.error.contains(text);
        let (tasks, _) =
            self.wait_until(&format!("a task with {text:?}"), |tasks| tasks.iter().any(has_error));
        tasks.into_iter().find(has_error).unwrap()
    }

    #[track_caller]
    pub fn remove(&self) {
        self.lab.drover(self.host, &format!("service rm {}", self.name)).success();
    }
}
