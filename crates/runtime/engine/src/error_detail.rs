//! The typed details of errors that prevent the start of a container.

use std::path::{Component, Path, PathBuf};

use container::ProgramDefect;
use container_config::mounts::{Mount, MountSource};
use model::ErrorDetail;

use crate::Error;

const CODE_NOT_FOUND: i32 = 127;

pub(crate) fn of_program(code: i32, defect: Option<ProgramDefect>) -> ErrorDetail {
    match defect {
        Some(ProgramDefect::MissingInterpreter { interpreter, has_crlf }) => {
            ErrorDetail::MissingInterpreter { interpreter, has_crlf }
        }
        Some(ProgramDefect::OtherArchitecture { program, host }) => {
            ErrorDetail::OtherArchitecture { program, node: host }
        }
        None if code == CODE_NOT_FOUND => ErrorDetail::ProgramNotFound,
        None => ErrorDetail::NotExecutable,
    }
}

/// Adds to the error of a missing bind source that the image has a file at its target.
pub(crate) async fn with_bind_target(error: Error, mounts: &[Mount], layers: Vec<PathBuf>) -> Error {
    let Some(ErrorDetail::MissingBindSource { path, .. }) = error.detail().cloned() else { return error };
    let mount = mounts.iter().find(|mount| {
        matches!(&mount.source, MountSource::Bind { path: source, .. } if Path::new(source) == Path::new(&path))
    });
    let Some(mount) = mount else { return error };
    let target = PathBuf::from(&mount.target);
    if !blocking_task::spawn_blocking(move || has_file(&layers, &target)).await.unwrap_or(false) {
        return error;
    }
    Error::new(error.kind(), format!("{error}; it has to be a file, as {} is in the image", mount.target))
        .with_start_failure(model::EndCause::MissingBindSource)
        .with_detail(ErrorDetail::MissingBindSource { path, is_target_file: true })
}

/// Returns `true` if the first of the layers that has a path has a regular file there. Symbolic links are not followed,
/// since they would be resolved on the host.
fn has_file(layers: &[PathBuf], target: &Path) -> bool {
    let in_layer = |layer: &PathBuf| {
        let mut path = layer.clone();
        for component in target.components().filter(|component| *component != Component::RootDir) {
            if component == Component::ParentDir || !path.symlink_metadata().ok()?.is_dir() {
                return Some(false);
            }
            path.push(component);
        }
        Some(path.symlink_metadata().ok()?.is_file())
    };
    // The dot resolves a layer that is itself a link.
    layers.iter().find_map(|layer| in_layer(&layer.join("."))).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topmost_layer_decides_whether_a_target_is_a_file() {
        let root = tempfile::tempdir().unwrap();
        let layers = ["top", "base"].map(|name| root.path().join(name));
        for file in ["base/etc/a.conf", "base/etc/b", "top/etc/b/c"].map(|name| root.path().join(name)) {
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, "").unwrap();
        }
        std::os::unix::fs::symlink(layers[1].join("etc"), layers[0].join("link")).unwrap();

        assert!(has_file(&layers, Path::new("/etc/a.conf")));
        for other in ["/etc", "/etc/b", "/none", "/link/a.conf", "/../base/etc/a.conf"] {
            assert!(!has_file(&layers, Path::new(other)), "{other}");
        }
    }
}
