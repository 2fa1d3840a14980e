//! Keeps a standalone container and a task from both serving one database. The agent does that for two tasks.

use model::{VolumeAccess, describe_binding};

use crate::data_mounts::source_and_subpath;
use crate::record::Record;
use crate::{ContainerId, Engine, Error};

const SHELLS: [&str; 3] = ["sh", "bash", "ash"];

impl Engine {
    /// Fails if the same program already runs on a database that a container mounts. Other programs, such as a dump or a
    /// shell, may start.
    pub(crate) async fn check_not_second_server(&self, own: &Record) -> Result<(), Error> {
        if own.mounts.iter().all(|mount| mount.read_only) {
            return Ok(());
        }
        let entries = self.table().all();
        for entry in entries {
            let other = {
                let record = entry.record();
                if record.origin == own.origin || !written_directories(own).any(|it| writes_to(&record, it)) {
                    continue;
                }
                record.clone()
            };
            if !self.has_process(&other.id) || self.program_of(own) != self.program_of(&other) {
                continue;
            }
            let mounts = self.data_mounts(&other.id).await;
            let mut databases = mounts.iter().filter(|mount| mount.access == VolumeAccess::Exclusive);
            if let Some(database) = databases.find(|it| writes_to(own, (&it.source, &it.subpath))) {
                return Err(Error::conflict(format!(
                    "container {} runs the database in {}, and a second server would damage it",
                    other.name,
                    describe_binding(&database.source)
                )));
            }
        }
        Ok(())
    }

    /// Returns `true` if two containers run the same executable, whatever the names of their images.
    pub fn has_same_executable(&self, one: &ContainerId, other: &ContainerId) -> bool {
        let record = |id: &ContainerId| self.entry(id).ok().map(|entry| entry.record().clone());
        record(one)
            .zip(record(other))
            .is_some_and(|(one, other)| self.program_of(&one) == self.program_of(&other))
    }

    fn program_of(&self, record: &Record) -> Vec<String> {
        let default = self.find_image(&record.image_id).ok().and_then(|image| image.config.cmd);
        let [entrypoint, command] =
            [&record.config.entrypoint, &record.config.cmd].map(|it| it.as_deref().unwrap_or_default());
        program(entrypoint, command, &default.unwrap_or_default())
    }
}

type Directory<'a> = (&'a str, &'a std::path::Path);

fn written_directories(record: &Record) -> impl Iterator<Item = Directory<'_>> {
    record.mounts.iter().filter(|mount| !mount.read_only).filter_map(source_and_subpath)
}

fn writes_to(record: &Record, directory: Directory<'_>) -> bool {
    written_directories(record).any(|written| written == directory)
}

/// Returns the words that tell what a container runs. The entrypoints of database images take a command that begins with
/// an option for their default one. The name of a shell tells nothing.
fn program(entrypoint: &[String], command: &[String], default: &[String]) -> Vec<String> {
    let names_program = command.first().is_some_and(|word| !word.starts_with('-'));
    let words = if names_program {
        command
    } else if default.is_empty() {
        entrypoint
    } else {
        default
    };
    let name = words.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    if SHELLS.contains(&name) { words.to_vec() } else { vec![name.to_owned()] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_and_paths_do_not_change_the_program() {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        let of = |command| program(&words("entrypoint.sh"), &words(command), &words("postgres"));
        for (one, other, is_same) in [
            ("postgres", "postgres -c log_statement=all", true),
            ("postgres", "-c log_statement=all", true),
            ("postgres", "/usr/bin/postgres", true),
            ("postgres", "pg_dump", false),
            ("sh -c serve", "sh", false),
            ("sh -c serve", "sh -c serve", true),
        ] {
            assert_eq!(of(one) == of(other), is_same, "{one}, {other}");
        }
    }
}
