//! The comparison of the files of a project with a host path, to which nothing is delivered.

use std::io::ErrorKind;
use std::path::Path;

use engine_json::{FileChange, ProjectFile};
use project_archive::{FILE_NAME, VolumeFiles, compare};

use super::failed;
use super::listing::Listing;

/// Returns what the first delivery to a volume with the content of a host path would change.
pub(super) fn changes(path: &str, files: &[ProjectFile]) -> Result<Vec<FileChange>, archive::Error> {
    // A bind mount follows links too.
    let resolved = match Path::new(path).canonicalize() {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            return Ok(compare(&[], files, &VolumeFiles::new()));
        }
        result => result.map_err(failed("resolve", path))?,
    };
    let entries = match resolved.parent().zip(resolved.file_name()).filter(|_| !resolved.is_dir()) {
        None => Listing::read(&resolved, &[], files)?.entries,
        Some((dir, name)) => {
            let name = name.to_string_lossy().into_owned();
            let single = files.iter().filter(|file| file.path == FILE_NAME);
            let renamed: Vec<_> =
                single.map(|file| ProjectFile { path: name.clone(), ..file.clone() }).collect();
            let entry = Listing::read(dir, &[], &renamed)?.entries.remove(&name);
            entry.into_iter().map(|entry| (FILE_NAME.to_owned(), entry)).collect()
        }
    };
    Ok(compare(&[], files, &entries))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use engine_json::FileAction;
    use project_archive::tree;

    use super::*;

    #[test]
    fn directory_or_file_is_compared_with_the_project() {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        for name in ["project", "same", "other"] {
            fs::create_dir(root.join(name)).unwrap();
            fs::write(root.join(name).join("page"), if name == "other" { "old" } else { "new" }).unwrap();
        }
        let read = |path: &str| tree::read(&root.join(path), std::slice::from_ref(&root)).unwrap();
        let sources = [("", read("project")), ("/page", tree::single_file(FILE_NAME, read("project/page")))];

        for (suffix, content) in sources {
            let files = project_archive::pack("shop", "", &content).unwrap().files;
            for (name, expected) in
                [("same", FileAction::Present), ("other", FileAction::Conflict), ("missing", FileAction::Add)]
            {
                let found = changes(&format!("{}/{name}{suffix}", root.display()), &files).unwrap();

                assert_eq!(Vec::from_iter(found.iter().map(|it| it.action)), [expected], "{name}{suffix}");
            }
        }
    }
}
