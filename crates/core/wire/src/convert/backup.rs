//! Conversion of the backup target and of backup records.

use std::str::FromStr;

use model::{
    BackupOptions, BackupRecord, BackupSecret, BackupSubject, BackupTarget, Invalid, S3Credentials,
    S3Location, SavedBackup, TargetAccess, TargetLocation, Timestamp,
};

use crate::field::{convert_optional, convert_required, required, to_optional_message};
use crate::{Error, pb};

impl From<&BackupTarget> for pb::BackupTarget {
    fn from(target: &BackupTarget) -> Self {
        let BackupTarget { location, passphrase, schedule, keep, access, owner, set_at } = target;
        let (directory, bucket) = match location {
            TargetLocation::Directory(path) => (Some(path.clone()), None),
            TargetLocation::S3(location) => (None, Some(pb::BackupBucket::from(&**location))),
        };
        let access = match access {
            TargetAccess::ReadWrite => pb::TargetAccess::ReadWrite,
            TargetAccess::Foreign => pb::TargetAccess::Foreign,
            TargetAccess::Restored => pb::TargetAccess::Restored,
        };
        Self {
            directory,
            bucket,
            passphrase: Some(pb::BackupSecret { text: passphrase.0.clone() }),
            schedule: schedule.to_string(),
            keep: keep.to_string(),
            access: access.into(),
            owner: owner.clone(),
            set_at: set_at.0,
        }
    }
}

impl TryFrom<pb::BackupTarget> for BackupTarget {
    type Error = Error;

    fn try_from(target: pb::BackupTarget) -> Result<Self, Error> {
        let access = match target.access() {
            pb::TargetAccess::Unspecified => None,
            pb::TargetAccess::ReadWrite => Some(TargetAccess::ReadWrite),
            pb::TargetAccess::Foreign => Some(TargetAccess::Foreign),
            pb::TargetAccess::Restored => Some(TargetAccess::Restored),
        };
        let pb::BackupTarget { directory, bucket, passphrase, schedule, keep, access: _, owner, set_at } =
            target;
        Ok(Self {
            location: match directory {
                Some(path) => TargetLocation::Directory(path),
                None => TargetLocation::S3(Box::new(convert_required(bucket, "bucket")?)),
            },
            passphrase: BackupSecret(required(passphrase, "passphrase")?.text),
            schedule: parse(&schedule, "schedule")?,
            keep: parse(&keep, "keep")?,
            access: required(access, "access")?,
            owner,
            set_at: Timestamp(set_at),
        })
    }
}

impl From<&S3Location> for pb::BackupBucket {
    fn from(location: &S3Location) -> Self {
        let S3Location { bucket, prefix, endpoint, region, credentials, ca_pem } = location.clone();
        let S3Credentials { access_key_id, secret_access_key } = credentials;
        let secret_access_key = Some(pb::BackupSecret { text: secret_access_key.0 });
        Self { name: bucket, prefix, endpoint, region, access_key_id, secret_access_key, ca_pem }
    }
}

impl TryFrom<pb::BackupBucket> for S3Location {
    type Error = Error;

    fn try_from(bucket: pb::BackupBucket) -> Result<Self, Error> {
        let pb::BackupBucket { name, prefix, endpoint, region, access_key_id, secret_access_key, ca_pem } =
            bucket;
        let secret_access_key = BackupSecret(required(secret_access_key, "secret_access_key")?.text);
        let credentials = S3Credentials { access_key_id, secret_access_key };
        Ok(Self { bucket: name, prefix, endpoint, region, credentials, ca_pem })
    }
}

impl From<&BackupRecord> for pb::BackupRecord {
    fn from(record: &BackupRecord) -> Self {
        let BackupRecord {
            id,
            meta,
            subject,
            requested_at,
            attempted_at,
            failures,
            error,
            newest,
            damaged,
            options,
        } = record;
        let (subject, volume, node) = match subject {
            BackupSubject::Volume { name, node } => (pb::BackupSubject::Volume, name.clone(), Some(*node)),
            BackupSubject::State => (pb::BackupSubject::State, String::new(), None),
            BackupSubject::Verification => (pb::BackupSubject::Verification, String::new(), None),
        };
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            subject: subject.into(),
            volume,
            node: node.map(Into::into),
            requested_at: requested_at.map(|time| time.0),
            attempted_at: attempted_at.map(|time| time.0),
            failures: *failures,
            error: error.clone(),
            newest: newest.clone().map(|SavedBackup { id, instant, size_bytes }| pb::SavedBackup {
                id,
                instant: instant.0,
                size_bytes,
            }),
            damaged: damaged.iter().cloned().collect(),
            options: Some(options.into()),
        }
    }
}

impl TryFrom<pb::BackupRecord> for BackupRecord {
    type Error = Error;

    fn try_from(record: pb::BackupRecord) -> Result<Self, Error> {
        let kind = record.subject();
        let pb::BackupRecord {
            id,
            meta,
            subject: _,
            volume,
            node,
            requested_at,
            attempted_at,
            failures,
            error,
            newest,
            damaged,
            options,
        } = record;
        let subject = match kind {
            pb::BackupSubject::Unspecified => None,
            pb::BackupSubject::Volume => {
                node.map(|node| BackupSubject::Volume { name: volume, node: node.into() })
            }
            pb::BackupSubject::State => Some(BackupSubject::State),
            pb::BackupSubject::Verification => Some(BackupSubject::Verification),
        };
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            subject: required(subject, "subject")?,
            requested_at: requested_at.map(Timestamp),
            attempted_at: attempted_at.map(Timestamp),
            failures,
            error,
            newest: newest.map(|pb::SavedBackup { id, instant, size_bytes }| SavedBackup {
                id,
                instant: Timestamp(instant),
                size_bytes,
            }),
            damaged: damaged.into_iter().collect(),
            options: convert_required(options, "options")?,
        })
    }
}

impl From<&BackupOptions> for pb::BackupOptions {
    fn from(BackupOptions { is_enabled, schedule, keep, max_pause, is_live }: &BackupOptions) -> Self {
        Self {
            is_enabled: *is_enabled,
            schedule: schedule.as_ref().map(ToString::to_string),
            keep: keep.as_ref().map(ToString::to_string),
            max_pause: to_optional_message(max_pause),
            is_live: *is_live,
        }
    }
}

impl TryFrom<pb::BackupOptions> for BackupOptions {
    type Error = Error;

    fn try_from(options: pb::BackupOptions) -> Result<Self, Error> {
        let pb::BackupOptions { is_enabled, schedule, keep, max_pause, is_live } = options;
        Ok(Self {
            is_enabled,
            schedule: schedule.map(|text| parse(&text, "schedule")).transpose()?,
            keep: keep.map(|text| parse(&text, "keep")).transpose()?,
            max_pause: convert_optional(max_pause, "max_pause")?,
            is_live,
        })
    }
}

fn parse<T: FromStr<Err = Invalid>>(text: &str, field: &'static str) -> Result<T, Error> {
    T::from_str(text).map_err(|error| Error::field(field, error.0))
}
