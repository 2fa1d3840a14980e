//! Conversion of the backup target and of backup records.

use std::str::FromStr;

use model::{
    BackupOptions, BackupRecord, BackupSchedule, BackupSecret, BackupSubject, BackupTarget, Invalid,
    Retention, S3Credentials, S3Location, SavedBackup, TargetAccess, TargetLocation, Timestamp,
};

use crate::field::{Field, convert_optional, convert_required, required, to_optional_message};
use crate::{Error, pb};

messages! {
    SavedBackup { id, instant, size_bytes }
    BackupOptions { is_enabled, schedule, keep, max_pause, is_live }
}

nested!(BackupTarget as pb::BackupTarget);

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
            newest: to_optional_message(newest),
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
            newest: convert_optional(newest, "newest")?,
            damaged: damaged.into_iter().collect(),
            options: convert_required(options, "options")?,
        })
    }
}

fn parse<T: FromStr<Err = Invalid>>(text: &str, field: &'static str) -> Result<T, Error> {
    T::from_str(text).map_err(|error| Error::field(field, error.0))
}

impl Field<String> for BackupSchedule {
    fn encode(&self) -> String {
        self.to_string()
    }

    fn decode(text: String) -> Result<Self, Error> {
        parse(&text, "")
    }
}

impl Field<String> for Retention {
    fn encode(&self) -> String {
        self.to_string()
    }

    fn decode(text: String) -> Result<Self, Error> {
        parse(&text, "")
    }
}
