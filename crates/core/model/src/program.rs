//! What the command of a task tells about its role beside a database.

use crate::{ContainerSpec, RestartCondition, TaskSpec, VolumeAccess};

/// The words that start a database. `server` is the command of MinIO.
const SERVER_PROGRAMS: &[&str] = &[
    "postgres",
    "pg_ctl",
    "run-postgresql",
    "mysqld",
    "mysqld_safe",
    "run-mysqld",
    "mariadbd",
    "mariadbd-safe",
    "mongod",
    "redis-server",
    "valkey-server",
    "rabbitmq-server",
    "elasticsearch",
    "etcd",
    "prometheus",
    "influxd",
    "neo4j",
    "server",
];

/// Programs whose arguments may be a user or a directory with the name of a server.
const SETUP_PROGRAMS: &[&str] = &["chown", "chgrp", "chmod", "mkdir", "install", "psql", "pg_isready"];

impl ContainerSpec {
    /// Returns the words by which a renamed service is recognized: its own command, or else the name of its image.
    pub fn program(&self) -> Vec<String> {
        if self.has_own_command() {
            return [self.command.as_slice(), self.args.as_slice()].concat();
        }
        vec![image_name(&self.image).to_owned()]
    }

    /// Returns `true` if it runs the command of its image, or names the program of a database.
    pub fn may_start_database(&self) -> bool {
        !self.has_own_command() || self.program().join(" ").split([';', '&', '|', '\n']).any(starts_server)
    }

    /// Arguments that begin with an option are for the command of the image.
    fn has_own_command(&self) -> bool {
        !self.command.is_empty() || self.args.first().is_some_and(|word| !word.starts_with('-'))
    }
}

impl TaskSpec {
    /// Returns `true` if it is meant to prepare files and exit, as with `chown`.
    ///
    /// The restart policy alone does not tell, since many databases have `on-failure` too. With the image or target of a
    /// database, an unknown command is more likely its start script.
    pub fn is_init_container(&self) -> bool {
        let may_complete = self.restart.as_ref().is_some_and(|it| it.condition != RestartCondition::Any);
        let check = self.container.healthcheck.as_ref().and_then(|check| check.test.first());
        let has_health_check = check.is_some_and(|kind| kind != "NONE");
        let shows_database =
            self.container.mounts.iter().any(|it| self.container.access_of(it) == VolumeAccess::Exclusive);
        let runs_setup = names(&self.container.program().join(" ")).any(|it| SETUP_PROGRAMS.contains(&it));
        may_complete
            && !has_health_check
            && !self.container.may_start_database()
            && (runs_setup || !shows_database)
    }
}

/// Returns the name of an image without its registry, path, tag and digest.
pub(crate) fn image_name(image: &str) -> &str {
    let name_and_tag = image.rsplit('/').next().unwrap_or_default();
    name_and_tag.split([':', '@']).next().unwrap_or_default()
}

fn names(command: &str) -> impl Iterator<Item = &str> {
    command.split([' ', '\t', '\n', '"', '\'', '(', ')']).filter_map(|path| path.rsplit('/').next())
}

fn starts_server(command: &str) -> bool {
    names(command)
        .take_while(|name| !SETUP_PROGRAMS.contains(name))
        .any(|name| SERVER_PROGRAMS.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_is_found_in_a_script_but_not_in_the_name_of_an_owner() {
        for (command, expected) in [
            ("postgres -c log_statement=all", true),
            ("sh -c exec gosu postgres /usr/bin/postgres", true),
            ("bash -c \"mongod --replSet rs0\"", true),
            ("sh -c chown -R postgres /data", false),
            ("chmod 700 /srv/prometheus", false),
            ("mongosh --eval rs.initiate()", false),
        ] {
            assert_eq!(starts_server(command), expected, "{command}");
        }
    }
}
