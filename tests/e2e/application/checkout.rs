//! The files of a project, on the workstation or on the server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::cluster::{Cluster, MANAGER, REGISTRY};
use super::model::Model;
use super::project::{LOCAL_SETTING, Stack, Storage, Variables};
use super::step::{CheckoutLocation, Defect, Mistake};
use crate::support::CommandOutput;

const IGNORED: &str = "data\nkey.txt\n.env\n";
pub const LOCAL_FILE: &str = "conf/local.conf";
/// What a developer keeps in `.env` once the cluster has the variables of production.
const DEVELOPMENT_VARIABLES: &str = "PASSWORD=development\n";
pub const SECRET_FILE: &str = "./key.txt";
pub const ENV_FILE: &str = "./.env";

/// One of the copies of a project.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Checkout {
    pub is_on_server: bool,
    /// 0 for the permanent checkout of its computer. Both of these have the same path.
    pub number: u32,
}

/// The directory of a checkout.
#[derive(Clone, Default)]
pub struct Directory {
    pub is_on_server: bool,
    /// The path for the client.
    pub path: PathBuf,
    /// The path for this test, which is outside the server.
    outer_path: PathBuf,
}

impl Checkout {
    pub const OF_COLLEAGUE: Self = Self { is_on_server: false, number: u32::MAX };

    /// Returns the checkout to which the team changes from this one. A fresh clone gets the unused number.
    pub fn change(self, location: CheckoutLocation, unused_number: u32) -> Self {
        match location {
            CheckoutLocation::Workstation => Self { is_on_server: false, number: 0 },
            CheckoutLocation::Server => Self { is_on_server: true, number: 0 },
            CheckoutLocation::FreshClone => Self { number: unused_number, ..self },
        }
    }
}

impl Directory {
    pub fn lacks_local_file(&self) -> bool {
        !self.outer_path.join(LOCAL_FILE).exists()
    }

    /// Adds the ignored file, which no clone has.
    pub fn add_local_file(&self) {
        update(&self.outer_path.join(LOCAL_FILE), Some(&LOCAL_SETTING.to_string()));
    }

    pub fn write_development_value(&self, file: &str) {
        update(&self.outer_path.join(file), Some(DEVELOPMENT_VARIABLES));
    }

    /// Runs an action while the checkout has the defect that causes a mistake.
    pub fn with_defect<T>(&self, mistake: Mistake, action: impl FnOnce() -> T) -> T {
        let (path, content) = match mistake {
            Mistake::FailingGit => (self.outer_path.join(".git/config"), Some("[unclosed")),
            Mistake::MissingEnvFile => (self.outer_path.join(".env"), None),
            Mistake::ForgottenFile => return action(),
        };
        let original = fs::read_to_string(&path).unwrap();
        update(&path, content);
        let result = action();
        update(&path, Some(&original));
        result
    }
}

/// Brings the present checkout to the version of the model.
pub fn write(cluster: &Cluster, stack: &Stack, model: &Model) -> Directory {
    let (project, Checkout { is_on_server, number }) = (&model.project, model.checkout);
    let path = cluster.projects.path().join(format!("{}-{number}", stack.name));
    let on_server = cluster.outer_path(MANAGER, &path);
    let dir = if is_on_server { on_server } else { path.clone() };
    let is_new = !dir.exists();
    if project.has_git {
        fetch(&cluster.projects.path().join(format!("{}.git", stack.name)), &dir, number);
    }
    let mut is_changed = false;
    for (name, text) in files(stack, model) {
        is_changed |= update(&dir.join(name), text.as_deref());
    }
    is_changed |= write_pages(&dir.join("conf"), model);
    // Git does not clone these directories, and beside a mount of `.` nothing else makes a team create them.
    let has_data = is_new && number == 0 && !(project.has_git && project.mounts_code);
    for (name, storage) in [("data/db", project.database), ("data/uploads", project.uploads)] {
        if has_data && storage == Some(Storage::Directory) {
            fs::create_dir_all(dir.join(name)).unwrap();
        }
    }
    if project.has_git && is_changed {
        git(&dir, "add .");
        git(&dir, "-c user.name=Team -c user.email=team@shop.test commit --allow-empty -m Edit");
        git(&dir, "push origin HEAD:main");
    }
    Directory { is_on_server, path, outer_path: dir }
}

/// Returns the content of each file, or `None` if the checkout lacks it.
fn files(stack: &Stack, model: &Model) -> Vec<(&'static str, Option<String>)> {
    let (project, version) = (&model.project, &model.version);
    let database_variable = match version.defect {
        Some(Defect::DatabaseRefusesFiles) => "PG_MAJOR=16",
        Some(Defect::ExitsAfterDatabaseUpgrade) => "PG_MAJOR=18",
        _ => "LANG=C",
    };
    let is_of_developer = model.checkout == Checkout { is_on_server: false, number: 0 };
    let env_file = match project.variables {
        Variables::Literal => None,
        Variables::EnvFile => Some(format!("PASSWORD={}\n", version.variable)),
        Variables::Cluster => is_of_developer.then(|| DEVELOPMENT_VARIABLES.to_owned()),
    };
    let ignored_file = if project.can_write_configuration() { "" } else { LOCAL_FILE };
    let mut files = vec![
        ("compose.yaml", Some(project.compose_file(stack, version))),
        ("Dockerfile", Some(format!("FROM {REGISTRY}/base\nCOPY code /app/code\n"))),
        ("db/Dockerfile", Some(format!("FROM {REGISTRY}/postgres\nENV {database_variable}\n"))),
        (".dockerignore", Some(IGNORED.to_owned())),
        (".gitignore", project.has_git.then(|| format!("{IGNORED}{ignored_file}"))),
        (".env", env_file),
        ("code", Some(version.code.to_string())),
        ("conf/site.conf", Some(version.configuration.to_string())),
        ("key.txt", Some(version.secret.to_string())),
    ];
    // Nobody copies an ignored file to a fresh clone before being told to.
    if !project.has_git || ignored_file.is_empty() || model.checkout.number == 0 {
        files.push((LOCAL_FILE, Some(LOCAL_SETTING.to_string())));
    }
    files.extend(project.further_files(version).into_iter().map(|(name, text)| (name, Some(text))));
    files
}

/// Adds and deletes the files that have the number of a page as their name. Returns `true` if one has changed.
fn write_pages(dir: &Path, model: &Model) -> bool {
    let names = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().file_name());
    let mut numbers: Vec<u32> = names.filter_map(|name| name.to_str()?.parse().ok()).collect();
    let pages = model.version.pages();
    numbers.extend(&pages);
    let mut is_changed = false;
    for number in numbers {
        is_changed |= update(&dir.join(number.to_string()), pages.contains(&number).then_some("page"));
    }
    is_changed
}

/// Writes or deletes a file, and returns `true` if that has changed it.
fn update(path: &Path, text: Option<&str>) -> bool {
    if fs::read_to_string(path).ok().as_deref() == text {
        return false;
    }
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    match text {
        Some(text) => fs::write(path, text).unwrap(),
        None => fs::remove_file(path).unwrap(),
    }
    true
}

/// Brings a checkout to the last commit of the team's repository. All but the permanent ones are shallow, as in CI.
fn fetch(repository: &Path, dir: &Path, number: u32) {
    if dir.exists() {
        return git(dir, "pull --ff-only origin main");
    }
    if !repository.exists() {
        fs::create_dir(repository).unwrap();
        git(repository, "init --bare --initial-branch main");
    }
    fs::create_dir_all(dir).unwrap();
    let depth = if number == 0 { "" } else { " --depth 1" };
    git(dir, &format!("clone{depth} file://{} .", repository.display()));
}

fn git(dir: &Path, args: &str) {
    let mut git = Command::new("git");
    // In a hook of Git, variables would lead to the repository of Drover.
    git.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
    CommandOutput::run(git.current_dir(dir).args(args.split(' '))).success();
}
