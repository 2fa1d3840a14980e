//! Properties that hold for any text that is given as a compose file.

use std::io;
use std::path::{Path, PathBuf};

use compose::{HostEnvironment, LoadRequest, Project, load};

/// A host with one file.
struct Machine<'a>(&'a [u8]);

impl HostEnvironment for Machine<'_> {
    fn read(&self, path: &Path, _bytes_max: usize) -> io::Result<Vec<u8>> {
        let exists = path == Path::new("/p/compose.yaml");
        if exists { Ok(self.0.to_vec()) } else { Err(io::ErrorKind::NotFound.into()) }
    }

    fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(path.to_owned())
    }

    fn variable(&self, _name: &str) -> Option<String> {
        None
    }
}

/// Loads a file and converts it to a stack, which may fail but not panic. A project that can be deployed must be the
/// same after it has been written and loaded again.
pub fn check(text: &[u8]) {
    let Some(project) = read(text) else { return };
    if project.stack("s", &Machine(text)).is_err() {
        return;
    }
    let yaml = project.to_yaml();
    let reparsed = read(yaml.as_bytes()).map(|project| project.to_yaml());
    assert_eq!(reparsed.as_deref(), Some(yaml.as_str()), "it is written as another project");
}

fn read(text: &[u8]) -> Option<Project> {
    let files = vec!["compose.yaml".into()];
    load(&LoadRequest { files, dir: "/p".into(), ..LoadRequest::default() }, &Machine(text)).ok()
}
