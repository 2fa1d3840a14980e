//! The backup policies in the labels of a service. Labels of a volume could not change after its creation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Reader;
use crate::{BackupOptions, Invalid, LabelError, ServiceSpec};

const PAUSE_MIN: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_secs(300);

/// The backup settings of the volumes of a service.
#[derive(Debug, Default)]
pub struct BackupLabels {
    /// Those for all of its volumes.
    pub all: BackupSettings,
    /// By the source of a mount.
    pub by_volume: BTreeMap<String, BackupSettings>,
}

/// The options of a volume, with the commands that run in the tasks of the service.
#[derive(Debug, Default)]
pub struct BackupSettings {
    pub options: BackupOptions,
    pub command: Option<String>,
    pub restore_command: Option<String>,
}

impl BackupSettings {
    fn set(&mut self, label: &'static label::Label, name: &str, text: &str) -> Result<(), LabelError> {
        let invalid = || LabelError::value(label, name, text);
        let because = |reason: Invalid| LabelError::Backup { name: name.to_owned(), reason };
        let command = || (!text.trim().is_empty()).then(|| text.to_owned()).ok_or_else(invalid);
        let options = &mut self.options;
        match label.option() {
            "enabled" => options.is_enabled = Some(label::value::boolean(text).ok_or_else(invalid)?),
            "schedule" => options.schedule = Some(text.parse().map_err(because)?),
            "keep" => options.keep = Some(text.parse().map_err(because)?),
            "max_pause" => {
                let pause = label::value::duration(text).filter(|it| (PAUSE_MIN..=PAUSE_MAX).contains(it));
                options.max_pause = Some(pause.ok_or_else(|| because(Invalid::because("use 1ms to 5m")))?);
            }
            "mode" if matches!(text, "freeze" | "live") => options.is_live = Some(text == "live"),
            "command" => self.command = Some(command()?),
            "restore_command" => self.restore_command = Some(command()?),
            _ => return Err(invalid()),
        }
        Ok(())
    }
}

pub(super) fn read(reader: &mut Reader<'_>) -> BackupLabels {
    let mut backup = BackupLabels::default();
    let labels = reader.labels;
    for (name, text) in label::reserved(labels) {
        let Some((volume, label)) = label::split_backup(name) else { continue };
        let settings = match volume {
            Some(volume) => backup.by_volume.entry(volume.to_owned()).or_default(),
            None => &mut backup.all,
        };
        reader.record(settings.set(label, name, text));
    }
    backup
}

/// Refuses settings that would not save what their author expects.
pub(crate) fn validate(spec: &ServiceSpec) -> Result<(), Invalid> {
    let BackupLabels { all, by_volume } = &spec.labels.extensions().backup;
    let named = || spec.mounts().filter(|mount| mount.named_volume().is_some());
    let is_mounted = |name: &str| {
        let mut paths = spec.mounts().filter_map(crate::Mount::host_path);
        named().any(|mount| mount.source == name)
            || crate::is_host_directory(name)
                && paths.any(|path| std::path::Path::new(path).starts_with(name))
    };
    if let Some(volume) = by_volume.keys().find(|volume| !is_mounted(volume)) {
        return Err(Invalid::because(format!(
            "the service has backup labels for the volume {volume}, which it does not mount: use the full name of the \
             volume, or remove them"
        )));
    }
    for settings in by_volume.values().chain([all]).filter(|settings| settings.command.is_some()) {
        if spec.mode.is_job() {
            return Err(Invalid::because(
                "a backup command needs a running task: set it on a service that is not a job",
            ));
        }
        if settings.options.is_live.is_some() {
            return Err(Invalid::because("a backup has either a mode or a command: remove one of them"));
        }
    }
    let written = named().filter(|mount| mount.is_local_volume() && !mount.read_only);
    if all.command.is_some() && BTreeSet::from_iter(written.map(|mount| &mount.source)).len() > 1 {
        return Err(Invalid::because(format!(
            "the output of a backup command replaces the files of one volume, and the service writes to several: use the label {}",
            label::BACKUP_COMMAND.for_volume("VOLUME")
        )));
    }
    Ok(())
}
