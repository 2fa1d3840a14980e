//! Keeps a standalone container and a task from both serving one database. The agent does that for two tasks.

use std::path::{Path, PathBuf};

use model::{VolumeAccess, describe_binding};

use crate::data_mounts::source_and_subpath;
use crate::nested_database::OpenDatabase;
use crate::record::Record;
use crate::{ContainerId, Engine, Error};

const SHELLS: [&str; 3] = ["sh", "bash", "ash"];

impl Engine {
    /// Fails if the same executable already runs on a database that a container mounts. Others, such as a dump or a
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
            if !self.has_process(&other.id) || self.executable_of(own) != self.executable_of(&other) {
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
            .is_some_and(|(one, other)| self.executable_of(&one) == self.executable_of(&other))
    }

    /// Returns the paths below `target` that the command or the environment of a container names, relative to it.
    pub fn configured_paths(&self, id: &ContainerId, target: &str) -> Vec<PathBuf> {
        let Ok(entry) = self.entry(id) else { return Vec::new() };
        let config = entry.record().config.clone();
        let command = config.entrypoint.iter().chain(&config.cmd).flatten();
        command.chain(&config.env).flat_map(|text| paths_below(text, target)).collect()
    }

    fn executable_of(&self, record: &Record) -> Vec<String> {
        let default = self.find_image(&record.image_id).ok().and_then(|image| image.config.cmd);
        let [entrypoint, command] =
            [&record.config.entrypoint, &record.config.cmd].map(|it| it.as_deref().unwrap_or_default());
        executable(entrypoint, command, &default.unwrap_or_default())
    }
}

impl OpenDatabase {
    /// Returns `true` if the [configured paths](Engine::configured_paths) of its server name this database, and those of
    /// another container name only other directories. A default or a file may select it without naming it.
    pub fn is_avoided_by(&self, other: &[PathBuf], server: &[PathBuf]) -> bool {
        is_avoided(&self.directory, other, server)
    }
}

fn is_avoided(database: &Path, other: &[PathBuf], server: &[PathBuf]) -> bool {
    let may_overlap = |path: &PathBuf| {
        database.starts_with(path) || path.starts_with(database) || path.to_string_lossy().contains('$')
    };
    server.iter().any(|path| database.starts_with(path))
        && !other.is_empty()
        && !other.iter().any(may_overlap)
}

fn paths_below(text: &str, target: &str) -> Vec<PathBuf> {
    let words = text.split(|it: char| it.is_whitespace() || "=;&\"'".contains(it));
    let paths = words.filter_map(|word| Path::new(word).strip_prefix(target).ok());
    paths.filter(|path| !path.as_os_str().is_empty()).map(Path::to_owned).collect()
}

type Directory<'a> = (&'a str, &'a Path);

fn written_directories(record: &Record) -> impl Iterator<Item = Directory<'_>> {
    record.mounts.iter().filter(|mount| !mount.read_only).filter_map(source_and_subpath)
}

fn writes_to(record: &Record, directory: Directory<'_>) -> bool {
    written_directories(record).any(|written| written == directory)
}

/// Returns the words that tell what a container runs. The entrypoints of database images take a command that begins with
/// an option for their default one. The name of a shell or of a script, such as `run.sh`, tells nothing.
fn executable(entrypoint: &[String], command: &[String], default: &[String]) -> Vec<String> {
    let names_executable = command.first().is_some_and(|word| !word.starts_with('-'));
    let words = if names_executable {
        command
    } else if default.is_empty() {
        entrypoint
    } else {
        default
    };
    let name = words.first().and_then(|path| path.rsplit('/').next()).unwrap_or_default();
    if Path::new(name).extension().is_some_and(|extension| extension == "sh") {
        return words.iter().take(1).cloned().collect();
    }
    if SHELLS.contains(&name) { words.to_vec() } else { vec![name.to_owned()] }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_is_avoided_only_if_both_servers_name_different_directories() {
        for (server, other, expected) in [
            ("mongod --dbpath /data/a", "mongod --dbpath /data/b", true),
            ("PGDATA=/data/a", "PGDATA=/data/ab HOME=/data", true),
            ("PGDATA=/data/a", "PGDATA='/data/a/' LOG=/data/b", false),
            ("PGDATA=/data/a", "PGDATA=/data/$NAME", false),
            ("PGDATA=/data/a", "postgres", false),
            ("LOG=/data/one.log", "LOG=/data/two.log", false),
        ] {
            let [of_server, of_other] = [server, other].map(|text| paths_below(text, "/data"));
            assert_eq!(is_avoided(Path::new("a"), &of_other, &of_server), expected, "{server}, {other}");
        }
    }

    #[test]
    fn options_and_paths_do_not_change_the_executable() {
        let words = |text: &str| Vec::from_iter(text.split_whitespace().map(str::to_owned));
        let of = |command| executable(&words("entrypoint.sh"), &words(command), &words("postgres"));
        for (one, other, is_same) in [
            ("postgres", "postgres -c log_statement=all", true),
            ("postgres", "-c log_statement=all", true),
            ("postgres", "/usr/bin/postgres", true),
            ("postgres", "pg_dump", false),
            ("/opt/postgresql/run.sh", "/opt/redis/run.sh", false),
            ("/opt/redis/run.sh", "/opt/redis/run.sh --port 1", true),
            ("sh -c serve", "sh", false),
            ("sh -c serve", "sh -c serve", true),
        ] {
            assert_eq!(of(one) == of(other), is_same, "{one}, {other}");
        }
    }
}
