//! The generator of projects, and their compose files.

use rand::Rng;
use rand::seq::IndexedRandom;

use super::cluster::REGISTRY;
use super::step::Defect;

/// The choices that no step changes. Most are plain, since users write few options.
#[derive(Debug, Clone, Copy)]
pub struct Project {
    pub hosts: u8,
    /// Set if the checkout and the client are on the manager, and not on a workstation.
    pub is_on_server: bool,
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
    pub database: Option<Storage>,
    pub has_migration: bool,
    pub has_cache: bool,
    pub has_proxy: bool,
    pub begins_with_worker: bool,
    /// Set if the team types the options of a deployment, as older scripts do.
    pub types_flags: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    Volume,
    /// A directory below `./data`.
    Directory,
    /// The `VOLUME` of the image.
    Anonymous,
}

/// The state of all that the team edits. A number is the content of a file or variable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Version {
    pub code: u32,
    pub configuration: u32,
    pub secret: u32,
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
}

impl Project {
    pub fn random(hosts: u8, rng: &mut impl Rng) -> Self {
        let storage = [None, Some(Storage::Volume), Some(Storage::Volume), Some(Storage::Directory)];
        let database = *[&storage[..], &[Some(Storage::Anonymous)]].concat().choose(rng).unwrap();
        Self {
            hosts,
            is_on_server: rng.random_bool(0.35),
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
            database,
            has_migration: rng.random_bool(0.4) && database.is_some(),
            has_cache: rng.random_bool(0.4),
            has_proxy: rng.random_bool(0.25),
            begins_with_worker: rng.random_bool(0.4),
            types_flags: false,
        }
    }

    /// Returns `true` if the web service has a writable mount.
    pub fn web_has_files(&self) -> bool {
        self.uploads.is_some() || self.mounts_code || self.has_writable_configuration
    }

    pub fn first_version(&self) -> Version {
        Version {
            code: 0,
            configuration: 0,
            secret: 0,
            database_setting: 0,
            cache_setting: 0,
            web_name: "web",
            database_name: "db",
            has_worker: self.begins_with_worker,
            defect: None,
        }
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

impl Stack {
    /// Returns the image of the application in a project without `build:`.
    pub fn image(&self, version: &Version) -> String {
        format!("{REGISTRY}/{}:{}", self.name, version.code)
    }
}

impl Storage {
    fn mount(self, name: &str, target: &str) -> Option<String> {
        match self {
            Self::Volume => Some(format!("{name}:{target}")),
            Self::Directory => Some(format!("./data/{name}:{target}")),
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
        let variables = [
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
        let placement = fits_no_node.then(|| "placement: {constraints: [node.labels.disk == sdd]}".into());
        lines.extend(mapping("deploy", [replicas, self.order(), placement]));
        lines
    }

    fn worker(&self) -> Vec<String> {
        let mut lines = self.application("worker");
        lines.push(format!("environment: {{WEB: {}}}", self.version.web_name));
        lines.push("stop_grace_period: 1m".into());
        lines.extend(mounts([self.code(), self.uploads("/uploads")]));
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
        lines.extend(mounts([storage.mount("db", "/var/lib/postgresql/data")]));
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
        lines.extend(mapping("deploy", [self.order()]));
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
        self.project.uploads?.mount("uploads", target)
    }
}

fn mapping<const N: usize>(key: &str, entries: [Option<String>; N]) -> Option<String> {
    let entries = Vec::from_iter(entries.into_iter().flatten());
    (!entries.is_empty()).then(|| format!("{key}: {{{}}}", entries.join(", ")))
}

fn mounts<const N: usize>(entries: [Option<String>; N]) -> Option<String> {
    let entries = Vec::from_iter(entries.into_iter().flatten());
    (!entries.is_empty()).then(|| format!("volumes: {entries:?}"))
}
