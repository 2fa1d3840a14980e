//! The files of a project, on the workstation or on the server.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::cluster::{Cluster, MANAGER, REGISTRY};
use super::model::Model;
use super::project::{Stack, Storage};
use super::step::Defect;
use crate::support::CommandOutput;

const IGNORED: &str = "data\nkey.txt\n";

/// Brings the present checkout to the version of the model, and returns its path for the client.
pub fn write(cluster: &Cluster, stack: &Stack, model: &Model) -> PathBuf {
    let (project, version) = (&model.project, &model.version);
    let path = cluster.projects.path().join(format!("{}-{}", stack.name, model.checkout));
    let on_server = cluster.lab.host_dir(MANAGER).join("private").join(path.strip_prefix("/").unwrap());
    let dir = if project.is_on_server { &on_server } else { &path };
    let database_variable = match version.defect {
        Some(Defect::DatabaseRefusesFiles) => "PG_MAJOR=16",
        Some(Defect::ExitsAfterDatabaseUpgrade) => "PG_MAJOR=18",
        _ => "LANG=C",
    };
    let files = [
        ("compose.yaml", project.compose_file(stack, version)),
        ("Dockerfile", format!("FROM {REGISTRY}/base\nCOPY code /app/code\n")),
        ("db/Dockerfile", format!("FROM {REGISTRY}/postgres\nENV {database_variable}\n")),
        (".dockerignore", IGNORED.to_owned()),
        ("code", version.code.to_string()),
        ("conf/site.conf", version.configuration.to_string()),
        ("key.txt", version.secret.to_string()),
    ];
    let is_new = !dir.exists();
    let mut is_changed = false;
    for (name, text) in files {
        is_changed |= replace(&dir.join(name), &text);
    }
    // Git does not clone these directories, and beside a mount of `.` nothing else makes a team create them.
    let has_data = is_new && model.checkout == 0 && !(project.has_git && project.mounts_code);
    for (name, storage) in [("data/db", project.database), ("data/uploads", project.uploads)] {
        if has_data && storage == Some(Storage::Directory) {
            fs::create_dir_all(dir.join(name)).unwrap();
        }
    }
    if project.has_git && is_changed {
        commit(dir);
    }
    path
}

/// Returns `true` if the file has changed. It is replaced in one step, since a container may be reading it.
fn replace(path: &Path, text: &str) -> bool {
    if fs::read_to_string(path).is_ok_and(|present| present == text) {
        return false;
    }
    let temporary = path.with_extension("new");
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&temporary, text).unwrap();
    fs::rename(temporary, path).unwrap();
    true
}

fn commit(dir: &Path) {
    replace(&dir.join(".gitignore"), IGNORED);
    for args in ["init", "add .", "-c user.name=Ann -c user.email=ann@shop.test commit --allow-empty -m Edit"]
    {
        let mut git = Command::new("git");
        // In a hook of Git, variables would lead to the repository of Drover.
        git.env_clear().env("PATH", std::env::var_os("PATH").unwrap());
        CommandOutput::run(git.current_dir(dir).args(args.split(' '))).success();
    }
}
