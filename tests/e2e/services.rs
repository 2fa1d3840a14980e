//! Services and jobs: their settings, placement and scaling.

mod autoscaling;
mod global;
mod jobs;
mod one_off_tasks;
mod pending_tasks;
mod rebalancing;
mod scale_command;
mod scheduled_jobs;
mod secrets;
mod service_flags;
mod waiting;
