//! The compose files of a command that names none.

use std::path::{Path, PathBuf};

use crate::base_directory::normalize_path;
use crate::budget::{Budget, FILE_BYTES_MAX};
use crate::env_file::{self, Format};
use crate::host::HostEnvironment;
use crate::location::Diagnostics;

/// In the order of Compose.
const NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDE_NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];

/// Returns the files that Compose would read: those of `COMPOSE_FILE`, or else the nearest file in or above a directory,
/// followed by its override file. The variable may be in `env_files`, or else in `.env`.
pub fn default_files(dir: &Path, env_files: &[PathBuf], host: &dyn HostEnvironment) -> Vec<PathBuf> {
    let default = [PathBuf::from(".env")];
    let env_files = if env_files.is_empty() { &default[..] } else { env_files };
    let variable = |name: &str| {
        let from_files = || {
            env_files
                .iter()
                .rev()
                .find_map(|file| from_env_file(name, &normalize_path(&dir.join(file)), host))
        };
        host.variable(name).or_else(from_files).filter(|it| !it.is_empty())
    };
    if let Some(list) = variable("COMPOSE_FILE") {
        let separator = variable("COMPOSE_PATH_SEPARATOR").unwrap_or_else(|| ":".to_owned());
        return list.split(&separator).map(PathBuf::from).collect();
    }
    let first_of = |names: [&str; 4], dir: &Path| {
        names.map(|name| dir.join(name)).into_iter().find(|path| host.read(path, 0).is_ok())
    };
    let Some((base, file)) = dir.ancestors().find_map(|base| Some((base, first_of(NAMES, base)?))) else {
        return Vec::new();
    };
    let files = [file].into_iter().chain(first_of(OVERRIDE_NAMES, base));
    files.map(|file| file.strip_prefix(dir).unwrap_or(&file).to_owned()).collect()
}

/// Errors in the file are reported when the project is loaded.
fn from_env_file(name: &str, path: &Path, host: &dyn HostEnvironment) -> Option<String> {
    let text = text_file::decode(&host.read(path, FILE_BYTES_MAX).ok()?).ok()?;
    let (lookup, budget) = (|name: &str| host.variable(name), Budget::default());
    env_file::parse(&".env".into(), &text, Format::Compose, &lookup, &budget, &mut Diagnostics::default())
        .ok()?
        .remove(name)?
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{self, InMemoryHost};

    #[test]
    fn files_are_found_as_by_compose() {
        let project = fixture::request(&[]).dir;
        for (present, expected) in [
            ("docker-compose.yml compose.yaml", "compose.yaml"),
            (
                "docker-compose.yml docker-compose.override.yml",
                "docker-compose.yml docker-compose.override.yml",
            ),
            ("compose.override.yaml", ""),
            ("compose.yaml .env", "a.yaml b.yaml"),
        ] {
            let files: Vec<_> = present.split(' ').map(|name| (name, "COMPOSE_FILE=a.yaml:b.yaml")).collect();

            let found = default_files(&project, &[], &InMemoryHost::with(&files));

            assert_eq!(found, Vec::from_iter(expected.split_whitespace().map(PathBuf::from)), "{present}");
        }
        let host = InMemoryHost::with(&[("compose.yml", "")]);
        assert_eq!(default_files(&project.join("src"), &[], &host), [project.join("compose.yml")]);
        let host =
            InMemoryHost::with(&[(".env", "COMPOSE_FILE=dev.yaml"), ("live.env", "COMPOSE_FILE=live.yaml")]);
        assert_eq!(default_files(&project, &["live.env".into()], &host), [PathBuf::from("live.yaml")]);
    }
}
