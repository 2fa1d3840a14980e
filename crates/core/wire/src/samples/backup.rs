//! Random backup targets and records.

use model::{
    BackupOptions, BackupRecord, BackupSecret, BackupSubject, BackupTarget, TargetAccess, TargetLocation,
};

use super::*;

pub(super) fn target() -> BoxedStrategy<BackupTarget> {
    let bucket = (text(), text(), maybe(text()), maybe(text()), maybe(text()), text(), text()).prop_map(
        |(bucket, prefix, endpoint, region, ca_pem, access_key_id, key)| {
            let credentials = model::S3Credentials { access_key_id, secret_access_key: BackupSecret(key) };
            TargetLocation::S3(Box::new(model::S3Location {
                bucket,
                prefix,
                endpoint,
                region,
                credentials,
                ca_pem,
            }))
        },
    );
    let access = select(vec![TargetAccess::ReadWrite, TargetAccess::Foreign, TargetAccess::Restored]);
    (prop_oneof![bucket, text().prop_map(TargetLocation::Directory)], text(), access, text(), time())
        .prop_map(|(location, passphrase, access, owner, set_at)| BackupTarget {
            access,
            owner,
            set_at,
            ..BackupTarget::new(location, BackupSecret(passphrase))
        })
        .boxed()
}

pub(super) fn record() -> BoxedStrategy<BackupRecord> {
    let volume = (text(), node_id()).prop_map(|(name, node)| BackupSubject::Volume { name, node });
    let subject = prop_oneof![volume, select(vec![BackupSubject::State, BackupSubject::Verification])];
    (subject, meta(), maybe(time()), maybe(time()), maybe(text()), any::<(u32, Option<bool>, Option<bool>)>())
        .prop_map(|(subject, meta, requested_at, attempted_at, error, (failures, is_enabled, is_live))| {
            BackupRecord {
                meta,
                requested_at,
                attempted_at,
                failures,
                damaged: error.iter().cloned().collect(),
                error,
                newest: attempted_at.map(|instant| model::SavedBackup {
                    id: "a".into(),
                    instant,
                    size_bytes: 1,
                }),
                options: BackupOptions {
                    is_enabled,
                    schedule: "0 * * * *".parse().ok(),
                    keep: "2 7d".parse().ok(),
                    max_pause: Some(model::BackupPolicy::MAX_PAUSE_DEFAULT),
                    is_live,
                },
                ..BackupRecord::new(subject)
            }
        })
        .boxed()
}
