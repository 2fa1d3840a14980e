//! Volumes, disk space, backups and their restore.

mod anonymous_volumes;
mod backup;
mod backup_databases;
mod backup_directories;
mod backup_dumps;
mod backup_recovery;
mod backup_runs;
pub mod backup_schedule;
mod backup_volumes;
mod base_backups;
mod database_layouts;
mod disk_space;
mod host_directories;
mod postgres_faults;
mod standbys;
mod volume_access;
mod volume_import;
mod volume_listing;
mod volume_operations;
mod volume_placement;
mod volume_writers;
