//! Stacks and their releases: updates, checks, rollbacks and pipelines.

mod exposure;
mod failed_deployments;
pub mod pipelines;
mod plain_releases;
mod project_delivery;
mod project_files;
mod release_queue;
mod release_series;
mod request_checks;
mod revisions;
mod risks;
mod rolling_update;
mod stack_build;
mod stack_names;
mod stacks;
mod start_order;
mod update_assets;
mod update_order;
