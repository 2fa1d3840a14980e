//! The compose files of a command that names none.

use std::path::{Path, PathBuf};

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
/// followed by its override file.
pub fn default_files(dir: &Path, host: &dyn HostEnvironment) -> Vec<PathBuf> {
    let variable = |name: &str| {
        host.variable(name).or_else(|| from_env_file(name, dir, host)).filter(|it| !it.is_empty())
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
fn from_env_file(name: &str, dir: &Path, host: &dyn HostEnvironment) -> Option<String> {
    let text = text_file::decode(&host.read(&dir.join(".env"), FILE_BYTES_MAX).ok()?).ok()?;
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

            let found = default_files(&project, &InMemoryHost::with(&files));

            assert_eq!(found, Vec::from_iter(expected.split_whitespace().map(PathBuf::from)), "{present}");
        }
        let host = InMemoryHost::with(&[("compose.yml", "")]);
        assert_eq!(default_files(&project.join("src"), &host), [project.join("compose.yml")]);
    }
}
