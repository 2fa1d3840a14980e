//! The generator of projects, and their compose files.

use std::collections::BTreeSet;
use std::path::PathBuf;

use rand::Rng;
use rand::seq::IndexedRandom;

use super::checkout::Checkout;
use super::cluster::REGISTRY;
use super::step::Defect;
use super::visitors::Store;

/// The values of the variable `MODE`, which shows the compose files that a deployment has read.
const BASE_MODE: u32 = 0;
const PRODUCTION_MODE: u32 = 1;
const DEVELOPMENT_MODE: u32 = 2;
/// The content of a file that Git ignores if its mount is read-only.
pub const LOCAL_SETTING: u32 = 1;

/// The choices of a team. Steps change only `variables`. Most are plain, since users write few options.
#[derive(Debug, Clone, Copy)]
pub struct Project {
    pub hosts: u8,
    /// Set if the first checkout and its client are on the manager, and not on a workstation.
    pub begins_on_server: bool,
    pub has_deploy_role: bool,
    pub has_git: bool,
    /// Set for `build:` instead of `image:`.
    pub is_built: bool,
    /// Set for a route instead of a published port.
    pub has_route: bool,
    pub has_health_check: bool,
    pub starts_first: bool,
    pub replicas: Option<usize>,
    /// Set for `.:/app`.
    pub mounts_code: bool,
    pub has_writable_configuration: bool,
    pub uploads: Option<Storage>,
    /// The server to which the team constrains all that mounts the uploads.
    pub uploads_server: Option<&'static str>,
    pub database: Option<Storage>,
    pub has_migration: bool,
    pub has_cache: bool,
    pub has_proxy: bool,
    pub begins_with_worker: bool,
    /// Set if the team types the options of a deployment, as older scripts do.
    pub types_flags: bool,
    pub files: Files,
    pub variables: Variables,
}

/// The compose files beside `compose.yaml`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Files {
    None,
    /// An override file has the settings of production.
    Override,
    /// An override file is for development, and `-c` names another one for production.
    Production,
}

/// Where the team keeps the value of a variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Variables {
    /// In the compose file.
    Literal,
    /// In `.env`, which it copies to each checkout.
    EnvFile,
    /// In `stack env`. The workstation has a `.env` for development, and the other checkouts have none.
    Cluster,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    Volume,
    /// A directory below `./data`.
    Directory,
    /// An absolute path, at which each server has a directory of its own.
    HostPath,
    /// The `VOLUME` of the image.
    Anonymous,
}

/// The state of all that the team edits. A number is the content of a file or variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    pub code: u32,
    pub configuration: u32,
    pub secret: u32,
    pub variable: u32,
    /// The first page, and the one after the last. Pages are files beside the configuration.
    pub first_page: u32,
    pub next_page: u32,
    /// The checkout that has deployed it.
    pub origin: Checkout,
    /// The checkout that has last changed a writable file. A deployment without such a change delivers nothing.
    pub delivered_from: Checkout,
    pub database_setting: u32,
    pub cache_setting: u32,
    pub web_name: &'static str,
    pub database_name: &'static str,
    pub has_worker: bool,
    pub defect: Option<Defect>,
}

/// What distinguishes a project from the others in its lab.
pub struct Stack {
    pub name: String,
    pub port: u16,
    /// The directory of its host paths.
    pub data_dir: PathBuf,
}

impl Project {
    pub fn random(hosts: u8, rng: &mut impl Rng) -> Self {
        let storage = [None, Some(Storage::Volume), Some(Storage::Volume), Some(Storage::Directory)];
        let database = *[&storage[..], &[Some(Storage::Anonymous)]].concat().choose(rng).unwrap();
        Self {
            hosts,
            begins_on_server: rng.random_bool(0.35),
            has_deploy_role: rng.random_bool(0.25),
            has_git: rng.random_bool(0.5),
            is_built: rng.random_bool(0.6),
            has_route: rng.random_bool(0.7),
            has_health_check: rng.random_bool(0.35),
            starts_first: rng.random_bool(0.35),
            replicas: *[None, None, Some(1), Some(2), Some(2), Some(3)].choose(rng).unwrap(),
            mounts_code: rng.random_bool(0.2),
            has_writable_configuration: rng.random_bool(0.3),
            uploads: *storage.choose(rng).unwrap(),
            uploads_server: None,
            database,
            has_migration: rng.random_bool(0.4) && database.is_some(),
            has_cache: rng.random_bool(0.4),
            has_proxy: rng.random_bool(0.25),
            begins_with_worker: rng.random_bool(0.4),
            types_flags: false,
            files: Files::None,
            variables: Variables::Literal,
        }
    }

    /// Adds further compose files and variables to some of the projects.
    pub fn with_random_files(self, rng: &mut impl Rng) -> Self {
        let files = [Files::None, Files::Override, Files::Production];
        let variables = [Variables::Literal, Variables::EnvFile, Variables::EnvFile, Variables::Cluster];
        Self { files: *files.choose(rng).unwrap(), variables: *variables.choose(rng).unwrap(), ..self }
    }

    /// Moves the data of some of the projects to host paths, which only an administrator may mount.
    pub fn with_random_host_paths(mut self, rng: &mut impl Rng) -> Self {
        for storage in [&mut self.database, &mut self.uploads].into_iter().flatten() {
            if rng.random_bool(0.25) && !self.has_deploy_role {
                *storage = Storage::HostPath;
            }
        }
        // No orchestrator knows whether several users of a path mean the same files, or those of their own server.
        if self.hosts > 1 && self.uploads == Some(Storage::HostPath) {
            self.uploads_server = Some("w1");
        }
        self
    }

    pub fn storage(&self, store: Store) -> Option<Storage> {
        match store {
            Store::Rows => self.database,
            Store::Uploads => self.uploads,
            Store::Keys => None,
        }
    }

    /// Returns `true` if the team relies on backups for a store. It saves uploads at a host path in its own way.
    pub fn is_saved(&self, store: Store) -> bool {
        self.storage(store).is_some_and(|storage| store == Store::Rows || storage != Storage::HostPath)
    }

    /// Returns `true` if the application can write to the directory of its configuration.
    pub fn can_write_configuration(&self) -> bool {
        self.mounts_code || self.has_writable_configuration
    }

    /// Returns `true` if the web service has a writable mount.
    pub fn web_has_files(&self) -> bool {
        self.uploads.is_some() || self.can_write_configuration()
    }

    pub fn first_version(&self) -> Version {
        let origin = Checkout { is_on_server: self.begins_on_server, number: 0 };
        Version {
            code: 0,
            configuration: 0,
            secret: 0,
            variable: 0,
            first_page: 0,
            next_page: 2,
            origin,
            delivered_from: origin,
            database_setting: 0,
            cache_setting: 0,
            web_name: "web",
            database_name: "db",
            has_worker: self.begins_with_worker,
            defect: None,
        }
    }

    /// Returns the numbers that each replica of a version serves, with their names.
    pub fn served_numbers(&self, version: &Version) -> [(&'static str, u32); 6] {
        [
            ("code", version.code),
            ("configuration", version.configuration),
            ("local", LOCAL_SETTING),
            ("secret", version.secret),
            ("variable", version.variable),
            ("mode", if self.files == Files::None { BASE_MODE } else { PRODUCTION_MODE }),
        ]
    }

    /// Returns the names and contents of the compose files beside `compose.yaml`.
    pub fn further_files(&self, version: &Version) -> Vec<(&'static str, String)> {
        let file = |mode| format!("services: {{{}: {{environment: {{MODE: {mode}}}}}}}\n", version.web_name);
        let mut files = Vec::from_iter(self.files.of_production().map(|name| (name, file(PRODUCTION_MODE))));
        if self.files == Files::Production {
            files.push(("compose.override.yaml", file(DEVELOPMENT_MODE)));
        }
        files
    }

    pub fn compose_file(&self, stack: &Stack, version: &Version) -> String {
        let file = ComposeFile { project: self, stack, version };
        let services = [
            (version.web_name, Some(file.web())),
            ("worker", version.has_worker.then(|| file.worker())),
            ("migrate", self.has_migration.then(|| file.migration())),
            (version.database_name, self.database.map(|storage| file.database(storage))),
            ("cache", self.has_cache.then(|| file.cache())),
            ("proxy", self.has_proxy.then(|| file.proxy())),
        ];
        let mut lines = vec!["services:".to_owned()];
        for (name, keys) in services {
            lines.extend(keys.map(|keys| format!("  {name}:\n    {}", keys.join("\n    "))));
        }
        let volumes = [("uploads: {}", self.uploads), ("db: {}", self.database)];
        let named = volumes.map(|(entry, storage)| (storage == Some(Storage::Volume)).then(|| entry.into()));
        lines.extend(mapping("volumes", named));
        lines.push("secrets: {key: {file: ./key.txt}}\n".into());
        lines.join("\n")
    }
}

impl Files {
    /// Returns the name of the file that production needs besides `compose.yaml`.
    pub fn of_production(self) -> Option<&'static str> {
        match self {
            Self::None => None,
            Self::Override => Some("compose.override.yaml"),
            Self::Production => Some("compose.prod.yaml"),
        }
    }
}

impl Version {
    pub fn pages(&self) -> BTreeSet<u32> {
        (self.first_page..self.next_page).collect()
    }
}

impl Stack {
    /// Returns the image of the application in a project without `build:`.
    pub fn image(&self, version: &Version) -> String {
        format!("{REGISTRY}/{}:{}", self.name, version.code)
    }

    pub fn host_path(&self, name: &str) -> String {
        self.data_dir.join(name).display().to_string()
    }
}

impl Storage {
    fn mount(self, stack: &Stack, name: &str, target: &str) -> Option<String> {
        match self {
            Self::Volume => Some(format!("{name}:{target}")),
            Self::Directory => Some(format!("./data/{name}:{target}")),
            Self::HostPath => Some(format!("{}:{target}", stack.host_path(name))),
            Self::Anonymous => None,
        }
    }
}

/// The lines of each service.
struct ComposeFile<'a> {
    project: &'a Project,
    stack: &'a Stack,
    version: &'a Version,
}

impl ComposeFile<'_> {
    fn web(&self) -> Vec<String> {
        let (project, database) = (self.project, self.version.database_name);
        let mode = if project.has_writable_configuration { "" } else { ":ro" };
        let password = match project.variables {
            Variables::Literal => self.version.variable.to_string(),
            Variables::EnvFile | Variables::Cluster => "'${PASSWORD}'".to_owned(),
        };
        let variables = [
            Some(format!("MODE: {BASE_MODE}")),
            Some(format!("PASSWORD: {password}")),
            project.database.map(|_| format!("DATABASE: {database}")),
            project.has_cache.then(|| "CACHE: cache".into()),
            self.defect(),
        ];
        let dependencies = [
            project.database.map(|_| format!("{database}: {{condition: service_started}}")),
            project.has_migration.then(|| "migrate: {condition: service_completed_successfully}".into()),
        ];
        let mut lines = self.application("web");
        lines.push("secrets: [key]".into());
        lines.extend(mounts([self.code(), Some(format!("./conf:/conf{mode}")), self.uploads("/uploads")]));
        lines.extend(mapping("environment", variables));
        lines.extend(mapping("depends_on", dependencies));
        lines.extend((!project.has_proxy).then(|| self.entry_point()));
        if project.has_health_check {
            lines.push("healthcheck: {test: [CMD, /stand-in, check], interval: 5s}".into());
        }
        let replicas = project.replicas.map(|count| format!("replicas: {count}"));
        let fits_no_node = self.version.defect == Some(Defect::FitsNoNode);
        let placement =
            if fits_no_node { Some(constraint("node.labels.disk == sdd")) } else { self.uploads_placement() };
        lines.extend(mapping("deploy", [replicas, self.order(), placement, self.backup_exclusion()]));
        lines
    }

    fn worker(&self) -> Vec<String> {
        let mut lines = self.application("worker");
        lines.push(format!("environment: {{WEB: {}}}", self.version.web_name));
        lines.push("stop_grace_period: 1m".into());
        lines.extend(mounts([self.code(), self.uploads("/uploads")]));
        lines.extend(mapping("deploy", [self.uploads_placement(), self.backup_exclusion()]));
        lines
    }

    fn migration(&self) -> Vec<String> {
        let mut lines = self.application("migrate");
        lines.extend(mapping(
            "environment",
            [Some(format!("DATABASE: {}", self.version.database_name)), self.defect()],
        ));
        lines.push(format!("depends_on: [{}]", self.version.database_name));
        lines
    }

    fn database(&self, storage: Storage) -> Vec<String> {
        let mut lines = vec![
            if self.project.is_built { "build: ./db".into() } else { format!("image: {REGISTRY}/postgres") },
            format!("environment: {{SETTING: {}}}", self.version.database_setting),
        ];
        lines.extend(mounts([storage.mount(self.stack, "db", "/var/lib/postgresql/data")]));
        // Teams copy this setting to all services.
        lines.extend(mapping("deploy", [self.order()]));
        lines
    }

    fn cache(&self) -> Vec<String> {
        let setting = self.version.cache_setting;
        vec![format!("image: {REGISTRY}/redis"), format!("environment: {{SETTING: {setting}}}")]
    }

    fn proxy(&self) -> Vec<String> {
        let mut lines = vec![format!("image: {REGISTRY}/nginx"), self.entry_point()];
        lines.push(format!("environment: {{WEB: {}}}", self.version.web_name));
        lines.push(format!("depends_on: [{}]", self.version.web_name));
        lines.extend(mounts([self.uploads("/uploads:ro")]));
        lines.extend(mapping("deploy", [self.order(), self.uploads_placement()]));
        lines
    }

    fn application(&self, program: &str) -> Vec<String> {
        let image = format!("image: {}", self.stack.image(self.version));
        vec![if self.project.is_built { "build: .".into() } else { image }, format!("command: {program}")]
    }

    fn entry_point(&self) -> String {
        if self.project.has_route {
            format!("routes: [{{url: 'http://{}.test', port: 8000}}]", self.stack.name)
        } else {
            format!("ports: ['{}:8000']", self.stack.port)
        }
    }

    fn defect(&self) -> Option<String> {
        self.version.defect.map(|defect| format!("DEFECT: {defect:?}"))
    }

    fn order(&self) -> Option<String> {
        self.project.starts_first.then(|| "update_config: {order: start-first}".into())
    }

    fn code(&self) -> Option<String> {
        self.project.mounts_code.then(|| ".:/app".into())
    }

    fn uploads(&self, target: &str) -> Option<String> {
        self.project.uploads?.mount(self.stack, "uploads", target)
    }

    fn uploads_placement(&self) -> Option<String> {
        self.project.uploads_server.map(|host| constraint(&format!("node.hostname == {host}")))
    }

    /// Returns the label that `why` asks for if backups leave out a path.
    fn backup_exclusion(&self) -> Option<String> {
        let label = format!("drover.backups.{}.enabled=false", self.stack.host_path("uploads"));
        (self.project.uploads == Some(Storage::HostPath)).then(|| format!("labels: ['{label}']"))
    }
}

fn constraint(expression: &str) -> String {
    format!("placement: {{constraints: [{expression}]}}")
}

fn mapping<const N: usize>(key: &str, entries: [Option<String>; N]) -> Option<String> {
    let entries = Vec::from_iter(entries.into_iter().flatten());
    (!entries.is_empty()).then(|| format!("{key}: {{{}}}", entries.join(", ")))
}

fn mounts<const N: usize>(entries: [Option<String>; N]) -> Option<String> {
    let entries = Vec::from_iter(entries.into_iter().flatten());
    (!entries.is_empty()).then(|| format!("volumes: {entries:?}"))
}
