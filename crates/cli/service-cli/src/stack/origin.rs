//! The project that compose files belong to, and the files of the last deployment of a stack.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use anyhow::{Result, bail, ensure};
use client::{Context, Route, percent_encode};
use compose::{LoadRequest, Stack};
use engine_json::{ProjectOrigin, StackProject};
use format::escape;

use super::files::LocalHost;
use super::git;

/// Returns the origin of the files of a request, or `None` if one of them is a stream.
pub(super) async fn describe(request: &LoadRequest, stack: &Stack) -> Result<Option<ProjectOrigin>> {
    let resolve = |file: &PathBuf| {
        let path = Some(request.dir.join(file)).filter(|path| path.is_file() && !path.starts_with("/dev"))?;
        Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?))
    };
    let files: Vec<PathBuf> = request.files.iter().map(resolve).collect::<Option<_>>().unwrap_or_default();
    let Some(dir) = files.first().and_then(|file| file.parent()) else { return Ok(None) };
    let (work_tree, remote) = tokio::join!(git::work_tree(dir), git::remote(dir));
    let (work_tree, remote) = (work_tree?, remote?);
    let root = work_tree.as_deref().unwrap_or(root_without_git(request, dir));
    Ok(Some(ProjectOrigin {
        project: remote.map_or_else(|| root.display().to_string(), |url| repository(&url)),
        files: files
            .iter()
            .map(|file| file.strip_prefix(root).unwrap_or(file).display().to_string())
            .collect(),
        inactive_services: stack.inactive_services.clone(),
    }))
}

/// Without a repository, the same command in another copy of the project has to find the files by their paths in this.
fn root_without_git<'r>(request: &'r LoadRequest, dir: &'r Path) -> &'r Path {
    let is_relative = request.files.first().is_some_and(|file| file.is_relative());
    if is_relative && dir.starts_with(&request.dir) { &request.dir } else { dir }
}

/// Returns the directory that the recorded paths of env files are relative to.
async fn root(request: &LoadRequest) -> Result<PathBuf> {
    let dir = request.files.first().and_then(|file| request.dir.join(file).parent()?.canonicalize().ok());
    let dir = dir.as_deref().unwrap_or(&request.dir);
    Ok(git::work_tree(dir).await?.unwrap_or_else(|| root_without_git(request, dir).to_owned()))
}

/// Returns the paths of the env files of a request in its project.
pub(super) async fn named_env_files(request: &LoadRequest) -> Result<Vec<String>> {
    if request.env_files.is_empty() {
        return Ok(Vec::new());
    }
    let root = root(request).await?;
    let paths = request.env_files.iter().map(|file| git::resolve(&request.dir.join(file)));
    Ok(paths.map(|path| path.strip_prefix(&root).unwrap_or(&path).display().to_string()).collect())
}

/// Gives a request the env files of the last deployment. If one is missing, it reads none, so that the plan refuses a
/// changed value.
pub(super) async fn use_recorded_env_files(record: &StackProject, request: &mut LoadRequest) -> Result<()> {
    if !record.env_files.is_empty() {
        request.env_files = find(&record.env_files, &root(request).await?, &request.dir).unwrap_or_default();
        request.lacks_env_files = request.env_files.is_empty() && record.has_services;
    }
    Ok(())
}

/// Returns the answer for [`engine_json::StackRequest::omitted_files`].
pub(super) async fn services_of_omitted_file(stack: &Stack, file: &str) -> Result<Option<BTreeSet<String>>> {
    let (dir, current_dir) = (stack.project_mounts.dir.canonicalize()?, std::env::current_dir()?);
    let outer_dir = if dir.starts_with(&current_dir) { current_dir } else { dir.clone() };
    let root = git::work_tree(&dir).await?.unwrap_or(outer_dir);
    let Some(files) = find(&[file.to_owned()], &root, &dir) else { return Ok(None) };
    let path = dir.join(&files[0]).canonicalize()?;
    if stack.project_mounts.compose_files.iter().any(|named| named.canonicalize().is_ok_and(|it| it == path))
    {
        return Ok(None);
    }
    let request =
        LoadRequest { files, dir, root: Some(root), keeps_variables: true, ..LoadRequest::default() };
    // A file that cannot be loaded alone may concern all services.
    let project = compose::load(&request, &LocalHost::default());
    Ok(Some(project.map(|project| project.service_names(&stack.name)).unwrap_or_default()))
}

/// Returns the host and the path of a Git remote, which are the same for all protocols and credentials.
fn repository(url: &str) -> String {
    let parts = match url.split_once("://") {
        Some((_, rest)) => rest.split_once('/'),
        None => url.split_once(':'),
    };
    let Some((authority, path)) = parts else { return url.to_owned() };
    let host = authority.rsplit('@').next().and_then(|it| it.split(':').next()).unwrap_or_default();
    format!("{}/{}", host.to_ascii_lowercase(), path.trim_matches('/').trim_end_matches(".git"))
}

pub(super) async fn fetch(context: &Context, stack: &str) -> Result<StackProject> {
    let route = Route::new(format!("/drover/stacks/{}/project", percent_encode(stack)));
    match context.engine.get(route).await {
        // The plan explains that this daemon deploys no stacks.
        Err(error) if error.is_not_found() => Ok(StackProject::default()),
        result => Ok(result?),
    }
}

/// Returns the files for a command that names none. The request has those that Compose would read.
pub(super) async fn default_files(
    stack: &str,
    record: &StackProject,
    request: &LoadRequest,
) -> Result<Vec<PathBuf>> {
    let nearest = request.files.first().and_then(|file| Some(request.dir.join(file).parent()?.to_owned()));
    let root = git::work_tree(&request.dir).await?.or(nearest).unwrap_or_else(|| request.dir.clone());
    choose(stack, record, request, &root)
}

fn choose(stack: &str, record: &StackProject, request: &LoadRequest, root: &Path) -> Result<Vec<PathBuf>> {
    let recorded = find(&record.files, root, &request.dir);
    check_other_services(stack, record, recorded.as_deref(), &request.files)?;
    if let Some(files) = recorded {
        return Ok(files);
    }
    if !record.has_services {
        return Ok(request.files.clone());
    }
    ensure!(
        record.files.is_empty(),
        "stack {stack} was deployed from {}, which this project lacks: name its files with -c",
        escape::line(&record.files.join(", "))
    );
    if let Some(file) = request.files.iter().find(|file| file.to_string_lossy().contains("compose.override."))
    {
        bail!("stack {stack} may have been deployed without {}: name its files with -c", file.display());
    }
    Ok(request.files.clone())
}

/// Fails if the last deployment may have been that of a side file, which must not replace the main one.
fn check_other_services(
    stack: &str,
    record: &StackProject,
    recorded: Option<&[PathBuf]>,
    of_compose: &[PathBuf],
) -> Result<()> {
    let flags = |files: &[String]| format!("-c {}", files.join(" -c "));
    let mut others = Vec::new();
    for (name, files) in &record.other_services {
        if !files.is_empty() {
            others.push(format!("{name} (`{}`)", flags(files)));
        } else if recorded != Some(of_compose) {
            others.push(name.clone());
        }
    }
    ensure!(
        others.is_empty(),
        "stack {stack} was last deployed with `{}`, and has services of other files: {}: name the files that you \
         mean with -c; only if these services are obsolete, remove them with `drover service rm`",
        escape::line(&flags(&record.files)),
        escape::line(&others.join(", "))
    );
    Ok(())
}

/// Finds recorded files in a project. Another user has stored their paths, so they must not lead out of it.
fn find(recorded: &[String], root: &Path, current_dir: &Path) -> Option<Vec<PathBuf>> {
    let mut components = recorded.iter().flat_map(|file| Path::new(file).components());
    if recorded.is_empty() || !components.all(|component| matches!(component, Component::Normal(_))) {
        return None;
    }
    for base in [root].into_iter().chain(current_dir.ancestors()) {
        let files = Vec::from_iter(recorded.iter().map(|file| base.join(file)));
        if files.iter().all(|file| file.starts_with(root) && file.is_file()) {
            return Some(
                files.iter().map(|file| file.strip_prefix(current_dir).unwrap_or(file).to_owned()).collect(),
            );
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_is_the_same_for_all_protocols_and_credentials() {
        for url in [
            "git@example.com:team/shop.git",
            "ssh://git@example.com:2222/team/shop",
            "https://ci:token@Example.com/team/shop.git/",
        ] {
            assert_eq!(repository(url), "example.com/team/shop");
        }
    }

    #[test]
    fn stack_with_services_of_separate_files_needs_their_names() {
        let recorded = [PathBuf::from("jobs")];
        for (files, of_compose, expected) in [
            ("a b", "jobs", Some("`-c jobs`, and has services of other files: web (`-c a -c b`):")),
            ("", "compose.yaml", Some("other files: web:")),
            ("", "jobs", None),
        ] {
            let files = Vec::from_iter(files.split_whitespace().map(str::to_owned));
            let other_services = [("web".to_owned(), files)].into();
            let record =
                StackProject { files: vec!["jobs".to_owned()], other_services, ..StackProject::default() };

            let error = check_other_services("shop", &record, Some(&recorded), &[of_compose.into()]).err();

            let text = error.map(|error| error.to_string());
            assert_eq!(text.is_some(), expected.is_some(), "{text:?}");
            assert!(text.unwrap_or_default().contains(expected.unwrap_or_default()), "{expected:?}");
        }
    }

    #[test]
    fn files_are_those_of_the_last_deployment_or_of_a_new_stack() {
        const OF_COMPOSE: &str = "compose.yaml compose.override.yaml";
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("shop");
        std::fs::create_dir(&dir).unwrap();
        for name in ["compose.yaml", "prod.yaml", "../outside.yaml"] {
            std::fs::write(dir.join(name), "").unwrap();
        }
        let paths = |names: &str| Vec::from_iter(names.split(' ').map(PathBuf::from));
        for (recorded, has_services, found, expected) in [
            ("", false, OF_COMPOSE, Some(OF_COMPOSE)),
            ("", true, OF_COMPOSE, None),
            ("", true, "compose.yaml", Some("compose.yaml")),
            ("compose.yaml prod.yaml", true, OF_COMPOSE, Some("compose.yaml prod.yaml")),
            ("shop/prod.yaml", false, OF_COMPOSE, Some("prod.yaml")),
            ("compose.yaml absent.yaml", true, "compose.yaml", None),
            ("absent.yaml", false, "compose.yaml", Some("compose.yaml")),
            ("../outside.yaml", true, "compose.yaml", None),
            ("outside.yaml", true, "compose.yaml", None),
        ] {
            let files = recorded.split_whitespace().map(str::to_owned).collect();
            let record = StackProject { files, has_services, ..StackProject::default() };
            let request = LoadRequest { files: paths(found), dir: dir.clone(), ..LoadRequest::default() };

            let chosen = choose("shop", &record, &request, &dir).ok();

            assert_eq!(chosen, expected.map(paths), "{recorded} {has_services} {found}");
        }
    }
}
