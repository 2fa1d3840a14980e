//! The command that loads a dump, and the reason why no backup matches. Pure.

use backup_schedule::{Manifest, SavedMode, SavedVolume};
use model::BackupMode;
use store::{BackupGroup, View};

/// The shell command that loads a dump.
pub(super) struct RestoreCommand {
    pub script: String,
    /// Its description in messages, since the script may contain a password.
    pub origin: String,
}

/// Prefers the present command of the service, since a mistake in the saved one shows only in a restore.
pub(super) fn restore_command(view: &View, saved: &SavedVolume) -> Option<RestoreCommand> {
    let SavedMode::Command { service } = &saved.mode else { return None };
    let copies = BackupGroup::all(view).into_iter().flat_map(|group| group.copies);
    let present = copies.filter(|copy| copy.name == saved.name).find_map(|copy| match copy.policy.mode {
        BackupMode::Command { service: own, restore_command, .. } => {
            restore_command.filter(|_| own == *service)
        }
        BackupMode::Freeze | BackupMode::Live => None,
    });
    let (script, origin) = match present {
        Some(script) => (script, format!("the restore_command of service {service}")),
        None => (saved.restore_command.clone()?, "the restore_command in the backup".to_owned()),
    };
    Some(RestoreCommand { script, origin })
}

/// Describes the backups that a volume has, for a user who has asked for another one.
pub(super) fn describe_available(manifests: &[Manifest], name: &str) -> String {
    match manifests.iter().filter(|it| it.volume(name).is_some()).min_by_key(|it| it.instant) {
        Some(oldest) => format!(
            "its oldest one is {} of {:.19}Z, and `drover backup ls --all` lists all",
            oldest.id,
            oldest.instant.to_fixed_width()
        ),
        None => "the target has none of this volume, and `drover backup ls` shows what is covered".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use backup_schedule::Content;
    use engine_json::Time;
    use testkit::notation::parse;

    use super::*;

    fn dump(command: Option<&str>) -> SavedVolume {
        SavedVolume {
            name: "data".into(),
            mode: SavedMode::Command { service: "db".into() },
            restore_command: command.map(str::to_owned),
            ..SavedVolume::default()
        }
    }

    #[test]
    fn present_restore_command_replaces_the_saved_one() {
        for (label, saved, expected) in [
            ("drover.backup.restore_command=new", Some("old"), Some("new")),
            ("drover.backups.data.restore_command=new", None, Some("new")),
            ("", Some("old"), Some("old")),
            ("", None, None),
        ] {
            let view = parse(&format!(
                "node a down | db volume=data drover.backup.command=dump {label} | bound data a:x=db.1"
            ));

            let script = restore_command(&view, &dump(saved)).map(|it| it.script);

            assert_eq!(script.as_deref(), expected, "{label}");
        }
    }

    #[test]
    fn oldest_backup_is_offered() {
        let manifests = [2, 1].map(|time| Manifest {
            version: Manifest::VERSION,
            id: format!("a{time}"),
            instant: Time::from_nanoseconds(time),
            run: String::new(),
            cluster: String::new(),
            writer: String::new(),
            is_foreign: false,
            content: Content::Volumes(vec![dump(None)]),
        });

        assert!(describe_available(&manifests, "data").contains("is a1 of"));
        assert!(describe_available(&manifests, "cache").contains("has none"));
    }
}
