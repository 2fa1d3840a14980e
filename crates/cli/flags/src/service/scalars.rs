//! Flags with one value that `service create` and `service update` share.

use crate::text::{cpus, pair, swap};
use crate::{Result, refuse, shell_words};
use clap::Args;
use engine_json::{ContainerSpec, CredentialSpec, Replicated, ServiceSpec, TaskSpec};
use format::{duration, size};

use super::health::HealthFlags;
use super::rollout::RolloutFlags;
use super::scaling::ScalingFlags;
use super::schedule::ScheduleFlags;
use super::{fencing, host, pairs};

/// Flags with one value.
#[derive(Debug, Args)]
pub struct ScalarFlags {
    /// `slot` keeps anonymous volumes, also those of the image, for the next task; `disposable` deletes them with their task
    #[arg(long, value_name = "MODE")]
    anonymous_volumes: Option<String>,
    /// Windows credential spec, `config://`, `file://` or `registry://`; it has no effect on Linux
    #[arg(long, value_name = "CREDENTIAL", value_parser = pairs::credential_spec)]
    credential_spec: Option<CredentialSpec>,
    /// Endpoint mode
    #[arg(long, value_parser = ["vip", "dnsrr"])]
    endpoint_mode: Option<String>,
    /// Overwrite the default ENTRYPOINT of the image
    #[arg(long, value_name = "COMMAND")]
    entrypoint: Option<String>,
    /// Time without a manager after which a node stops the tasks; their replacements start only then. 5s to 24h, or 0
    /// for no fencing
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    fencing_timeout: Option<i64>,
    /// Container hostname
    #[arg(long, value_name = "NAME")]
    hostname: Option<String>,
    /// Run an init in each container that forwards signals and reaps processes
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    init: Option<bool>,
    /// Isolation technology; Linux only supports the default
    #[arg(long, value_name = "NAME")]
    isolation: Option<String>,
    /// Limit CPUs
    #[arg(long, value_name = "DECIMAL", value_parser = cpus, allow_negative_numbers = true)]
    limit_cpu: Option<i64>,
    /// Limit memory
    #[arg(long, value_name = "BYTES", value_parser = size::parse, allow_negative_numbers = true)]
    limit_memory: Option<i64>,
    /// Limit the number of processes; 0 is unlimited
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    limit_pids: Option<i64>,
    /// Logging driver
    #[arg(long, value_name = "DRIVER")]
    log_driver: Option<String>,
    /// Logging driver option
    #[arg(long, value_name = "KEY=VALUE")]
    log_opt: Vec<String>,
    /// Number of job tasks to run concurrently
    #[arg(long, value_name = "COUNT")]
    max_concurrent: Option<u64>,
    /// Swap in addition to the memory limit; -1 is unlimited
    #[arg(long, value_name = "BYTES", value_parser = swap, allow_negative_numbers = true)]
    memory_swap: Option<i64>,
    /// Memory swappiness, 0 to 100; -1 selects that of the node
    #[arg(long, value_name = "PERCENT", value_parser = clap::value_parser!(i64).range(-1..=100), allow_negative_numbers = true)]
    memory_swappiness: Option<i64>,
    /// Tune the host's OOM preferences, -1000 to 1000
    #[arg(long, value_name = "SCORE", allow_negative_numbers = true)]
    oom_score_adj: Option<i64>,
    /// Give extended privileges to the containers
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    privileged: Option<bool>,
    /// Mount the containers' root file system as read only
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    read_only: Option<bool>,
    /// Number of tasks
    #[arg(long, value_name = "COUNT")]
    pub(crate) replicas: Option<u64>,
    /// Maximum number of tasks per node; 0 is unlimited
    #[arg(long, value_name = "COUNT")]
    replicas_max_per_node: Option<u64>,
    /// Reserve CPUs
    #[arg(long, value_name = "DECIMAL", value_parser = cpus, allow_negative_numbers = true)]
    reserve_cpu: Option<i64>,
    /// Reserve memory
    #[arg(long, value_name = "BYTES", value_parser = size::parse, allow_negative_numbers = true)]
    reserve_memory: Option<i64>,
    /// Time to wait before force killing a container [default: 10s]
    #[arg(long, value_name = "DURATION", value_parser = duration::parse, allow_hyphen_values = true)]
    stop_grace_period: Option<i64>,
    /// Signal to stop the containers
    #[arg(long, value_name = "SIGNAL")]
    stop_signal: Option<String>,
    /// Allocate a pseudo-TTY
    #[arg(short, long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    tty: Option<bool>,
    /// The user, `NAME|ID[:GROUP]`
    #[arg(short, long)]
    user: Option<String>,
    /// Working directory inside the containers
    #[arg(short, long, value_name = "PATH")]
    workdir: Option<String>,
    #[command(flatten)]
    health: HealthFlags,
    #[command(flatten)]
    rollout: RolloutFlags,
    #[command(flatten)]
    scaling: ScalingFlags,
    #[command(flatten)]
    pub(super) schedule: ScheduleFlags,
}

impl ScalarFlags {
    /// Applies the given flags to a spec.
    pub(crate) fn apply(&self, spec: &mut ServiceSpec) -> Result<()> {
        self.mode(spec)?;
        if let Some(mode) = &self.endpoint_mode {
            spec.endpoint_spec.get_or_insert_default().mode.clone_from(mode);
        }
        if let Some(mode) = &self.anonymous_volumes {
            super::label_value::set(&mut spec.labels, &label::ANONYMOUS_VOLUMES, mode)?;
        }
        if let Some(timeout) = self.fencing_timeout {
            fencing::set_timeout(&mut spec.labels, timeout)?;
        }
        let task = &mut spec.task_template;
        let container = task.container_spec.get_or_insert_default();
        self.container(container)?;
        self.health.apply(container)?;
        self.resources(task);
        self.logging(task);
        if let Some(max) = self.replicas_max_per_node {
            task.placement.get_or_insert_default().max_replicas = max;
        }
        self.rollout.apply(spec)?;
        self.scaling.apply(&mut spec.labels)
    }

    fn mode(&self, spec: &mut ServiceSpec) -> Result<()> {
        if let Some(replicas) = self.replicas {
            match (&mut spec.mode.replicated, &mut spec.mode.replicated_job) {
                (Some(Replicated { replicas: count }), _) => *count = Some(replicas),
                (None, Some(job)) => job.total_completions = Some(replicas),
                (None, None) => {
                    return refuse("replicas can only be used with replicated or replicated-job mode");
                }
            }
        }
        if self.replicas_max_per_node.is_some()
            && (spec.mode.global.is_some() || spec.mode.global_job.is_some())
        {
            return refuse("replicas-max-per-node can only be used with replicated or replicated-job mode");
        }
        if let Some(max) = self.max_concurrent {
            match &mut spec.mode.replicated_job {
                Some(job) => job.max_concurrent = Some(max),
                None => return refuse("max-concurrent can only be used with replicated-job mode"),
            }
        }
        Ok(())
    }

    fn container(&self, container: &mut ContainerSpec) -> Result<()> {
        if let Some(entrypoint) = &self.entrypoint {
            container.command = shell_words::split(entrypoint)?;
        }
        for (flag, field) in [
            (&self.hostname, &mut container.hostname),
            (&self.isolation, &mut container.isolation),
            (&self.stop_signal, &mut container.stop_signal),
            (&self.user, &mut container.user),
            (&self.workdir, &mut container.dir),
        ] {
            if let Some(value) = flag {
                field.clone_from(value);
            }
        }
        host::privilege(&mut container.labels, self.privileged);
        if let Some(credential) = &self.credential_spec {
            container.privileges.get_or_insert_default().credential_spec = Some(credential.clone());
        }
        container.init = self.init.or(container.init);
        container.tty = self.tty.unwrap_or(container.tty);
        container.read_only = self.read_only.unwrap_or(container.read_only);
        container.stop_grace_period = self.stop_grace_period.or(container.stop_grace_period);
        container.oom_score_adj = self.oom_score_adj.unwrap_or(container.oom_score_adj);
        Ok(())
    }

    /// Changes only the limits that are given: empty ones would restart the tasks of a service without limits.
    fn resources(&self, task: &mut TaskSpec) {
        if self.limit_cpu.is_some() || self.limit_memory.is_some() || self.limit_pids.is_some() {
            let limits = task.resources.get_or_insert_default().limits.get_or_insert_default();
            limits.nano_cpus = self.limit_cpu.unwrap_or(limits.nano_cpus);
            limits.memory_bytes = self.limit_memory.unwrap_or(limits.memory_bytes);
            limits.pids = self.limit_pids.unwrap_or(limits.pids);
        }
        // The swap limit is removed with the memory limit, which it needs.
        if self.memory_swap.is_some() || self.limit_memory == Some(0) {
            task.resources.get_or_insert_default().swap_bytes = self.memory_swap;
        }
        if let Some(swappiness) = self.memory_swappiness {
            task.resources.get_or_insert_default().memory_swappiness =
                (swappiness >= 0).then_some(swappiness);
        }
        if self.reserve_cpu.is_some() || self.reserve_memory.is_some() {
            let reservations = task.resources.get_or_insert_default().reservations.get_or_insert_default();
            reservations.nano_cpus = self.reserve_cpu.unwrap_or(reservations.nano_cpus);
            reservations.memory_bytes = self.reserve_memory.unwrap_or(reservations.memory_bytes);
        }
    }

    /// Options belong to a log driver: without one, they have no effect, as in Docker.
    fn logging(&self, task: &mut TaskSpec) {
        if self.log_driver.is_none() && (self.log_opt.is_empty() || task.log_driver.is_none()) {
            return;
        }
        let driver = task.log_driver.get_or_insert_default();
        if let Some(name) = &self.log_driver {
            driver.name.clone_from(name);
            driver.options.clear();
        }
        driver.options.extend(self.log_opt.iter().map(|text| pair(text)));
    }
}
