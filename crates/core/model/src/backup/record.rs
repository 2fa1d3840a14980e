//! The status of backups in the log, which can be read while the target is unreachable.

use std::collections::BTreeSet;

use crate::{BackupOptions, BackupRecordId, Meta, NodeId, Timestamp};

/// What a run saves or checks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum BackupSubject {
    /// A bound copy.
    Volume {
        name: String,
        node: NodeId,
    },
    /// The cluster state, with its images.
    State,
    Verification,
}

/// The status of a subject. Written by: `backup-schedule`; by `control` for requests and for a new target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupRecord {
    pub id: BackupRecordId,
    pub meta: Meta,
    pub subject: BackupSubject,
    /// The time of the request of a user or a schedule that has no answer yet. The subjects of a run share it.
    pub requested_at: Option<Timestamp>,
    pub attempted_at: Option<Timestamp>,
    /// The number of failed attempts since the last success.
    pub failures: u32,
    /// The error of the last attempt.
    pub error: Option<String>,
    /// The newest backup that was read back from the target, or the last successful verification.
    pub newest: Option<SavedBackup>,
    /// The repositories that have failed their verification.
    pub damaged: BTreeSet<String>,
    /// The options that services last had for the volume. They apply while none mounts it.
    pub options: BackupOptions,
}

/// A backup in the target.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavedBackup {
    pub id: String,
    /// The time of which it has the data.
    pub instant: Timestamp,
    pub size_bytes: u64,
}

impl BackupRecord {
    /// Creates the record of a subject that has had no run.
    pub fn new(subject: BackupSubject) -> Self {
        Self {
            id: BackupRecordId::of_subject(&subject),
            meta: Meta::default(),
            subject,
            requested_at: None,
            attempted_at: None,
            failures: 0,
            error: None,
            newest: None,
            damaged: BTreeSet::new(),
            options: BackupOptions::default(),
        }
    }
}

impl BackupRecordId {
    pub fn of_subject(subject: &BackupSubject) -> Self {
        Self::from_bits(match subject {
            BackupSubject::Volume { name, node } => crate::id::bits_of_name(&format!("{node}/{name}")),
            BackupSubject::State => crate::id::bits_of_name("state"),
            BackupSubject::Verification => crate::id::bits_of_name("verification"),
        })
    }
}
