//! The part of a data directory that PostgreSQL copies itself.

use std::path::Path;

use archive::mirror::Exclusion;

/// The entries that the server maintains, or that belong to one copy. Others, such as the configuration, are not in the
/// write-ahead log, and are copied as files.
const OWN_ENTRIES: &[&str] = &[
    "base",
    "global",
    "log",
    "pg_commit_ts",
    "pg_dynshmem",
    "pg_log",
    "pg_logical",
    "pg_multixact",
    "pg_notify",
    "pg_replslot",
    "pg_serial",
    "pg_snapshots",
    "pg_stat",
    "pg_stat_tmp",
    "pg_subtrans",
    "pg_tblspc",
    "pg_twophase",
    "pg_wal",
    "pg_xact",
    "postmaster.pid",
    "postmaster.opts",
    "current_logfiles",
    "backup_label",
    "backup_label.old",
    "backup_manifest",
    "tablespace_map",
    "tablespace_map.old",
    "standby.signal",
    "recovery.signal",
];

/// Returns what a base backup and the log copy of a data directory, which is relative to its volume.
pub fn postgres_files(directory: &Path) -> Exclusion {
    Exclusion { directory: directory.to_owned(), names: OWN_ENTRIES }
}
