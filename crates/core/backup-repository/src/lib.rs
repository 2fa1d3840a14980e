//! Backup repositories in the format of restic.
