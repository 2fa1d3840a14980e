//! Removal of the mount points that the mounts of a container have left in its writable layer.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use blocking_task::spawn_blocking;

use crate::changes::{Image, differs};
use crate::layer::Layer;
use crate::{Containers, Error};

impl Containers {
    /// Removes the files and directories that were created for mounts on an exited container, unless the container has
    /// put something into them. Paths must not lead through symbolic links.
    pub async fn remove_mountpoints(&self, id: &str, paths: Vec<PathBuf>) -> Result<(), Error> {
        let upper = self.writable_layer(id).await?;
        let container = self.entry(id)?;
        let task = spawn_blocking(move || remove(&upper, &container.spec().layers, paths));
        task.await
            .expect("removing files does not panic")
            .map_err(Error::io("remove the mount points of", id))
    }
}

fn remove(upper_path: &Path, layers: &[PathBuf], mut paths: Vec<PathBuf>) -> io::Result<()> {
    let upper = Layer::open(upper_path)?;
    let layers = layers.iter().map(|layer| Layer::open(layer)).collect::<io::Result<Vec<_>>>()?;
    // Nested ones come first, so that the others are empty.
    paths.sort_by_key(|path| std::cmp::Reverse(path.components().count()));
    for path in paths {
        let path = path.strip_prefix("/").unwrap_or(&path);
        // Overlayfs has copied the parents, and those that the image lacks were created too.
        for path in path.ancestors().take_while(|path| !path.as_os_str().is_empty()) {
            let Some(meta) = upper.stat(path)? else { break };
            let is_unchanged = match Image::find(&layers, path)? {
                Some(image) => !differs(&image.meta, &meta) && !upper.is_opaque(path),
                None => true,
            };
            let full = upper_path.join(path);
            let removed = match is_unchanged {
                true if meta.is_dir() => fs::remove_dir(full),
                true if meta.is_file() && meta.len() == 0 => fs::remove_file(full),
                _ => break,
            };
            match removed {
                Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => break,
                result => result?,
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn only_empty_and_unchanged_mount_points_are_removed() {
        let dir = tempfile::tempdir().unwrap();
        let (upper, lower) = (dir.path().join("upper"), dir.path().join("lower"));
        for path in [
            "lower/mnt",
            "lower/srv",
            "lower/opt",
            "upper/mnt/a/b",
            "upper/srv/cache",
            "upper/opt/cache",
            "upper/new/used",
            "upper/own",
        ] {
            fs::create_dir_all(dir.path().join(path)).unwrap();
        }
        fs::write(upper.join("mnt/a/file"), "").unwrap();
        fs::write(upper.join("new/text"), "text").unwrap();
        fs::set_permissions(upper.join("opt"), fs::Permissions::from_mode(0o700)).unwrap();
        let targets = ["/mnt/a", "/mnt/a/b", "/mnt/a/file", "/srv/cache", "/opt/cache", "/new/used", "/etc"];

        remove(&upper, &[lower], targets.map(PathBuf::from).to_vec()).unwrap();

        let names = |path: &Path| {
            let names =
                fs::read_dir(path).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
            let mut names: Vec<_> = names.collect();
            names.sort();
            names
        };
        assert_eq!(names(&upper), ["new", "opt", "own"], "the container has changed the mode of /opt");
        assert_eq!(
            (names(&upper.join("new")), names(&upper.join("opt")).len()),
            (vec!["text".to_owned()], 0)
        );
    }
}
