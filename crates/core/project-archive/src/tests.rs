use std::fs::{self, Permissions};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use image_reference::{Digest, ProjectArchive};

use super::*;

fn directory(entries: impl IntoIterator<Item = (String, Entry)>) -> Result<Packed, Error> {
    pack("shop", "", &entries.into_iter().chain(tree::empty()).collect())
}

/// Creates a file, and returns its entry.
fn file(dir: impl AsRef<Path>, name: &str, content: &str, mode: u32) -> (String, Entry) {
    let path = dir.as_ref().join(name);
    fs::write(&path, content).unwrap();
    fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
    (name.to_owned(), tree::read(&path, &["/".into()]).unwrap()[""].clone())
}

fn tar_of(packed: &Packed) -> Result<Vec<u8>, Error> {
    let mut tar = Vec::new();
    packed.reader().read_to_end(&mut tar)?;
    Ok(tar)
}

/// Another digest would restart every service with uploaded files.
#[test]
fn format_never_changes() {
    let dir = tempfile::tempdir().unwrap();
    let packed = directory([
        file(&dir, "a", "one", 0o664),
        file(&dir, "b", "two", 0o750),
        ("z".repeat(101), Entry::Symlink("z".repeat(101))),
    ]);

    assert_eq!(
        packed.unwrap().archive.digest().hex(),
        "34ca610eceebd1af76dede3a2a34c67552611e6bde988d6bbf67364e952c0180"
    );
}

#[test]
fn git_status_of_each_entry_is_kept() {
    use engine_json::GitStatus::{Ignored, Tracked, Untracked};
    let tree = Tree::from(["", "a", "a/b"].map(|path| (path.to_owned(), Entry::Directory)));

    let packed =
        pack_with_git_status("shop", "", &tree, |path| [Untracked, Tracked, Untracked, Ignored][path.len()]);

    let statuses: Vec<_> = packed.unwrap().files.iter().map(|file| file.git_status).collect();
    assert_eq!(statuses, [Some(Untracked), Some(Tracked), Some(Ignored)]);
}

#[test]
fn long_names_and_links_are_kept() {
    let long = "ä".repeat(90);

    let files = directory([(long.clone(), Entry::Symlink(long.clone()))]).unwrap().files;

    assert_eq!(files[1].path, long);
    assert_eq!(files[1].digest, Digest::of(long.as_bytes()).to_string());
}

#[test]
fn entries_outside_of_the_directories_of_the_archive_are_refused() {
    for path in ["..", "/a", "missing/a", "link/a", ".wh.a"] {
        let result =
            directory([("link".into(), Entry::Symlink("/".into())), (path.into(), Entry::Directory)]);

        assert!(matches!(result, Err(Error::InvalidEntry(_))), "{path}");
    }
}

#[test]
fn project_archive_with_too_many_entries_is_refused() {
    let result = directory((0..ENTRIES_MAX).map(|number| (number.to_string(), Entry::Directory)));

    assert!(matches!(result, Err(Error::TooManyEntries)));
}

#[test]
fn project_archive_with_too_many_bytes_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let tree = Tree::from([(String::new(), file(&dir, "a", "1", 0o644).1)]);
    let mut tar = tar_of(&pack("shop", "", &tree).unwrap()).unwrap();
    // The size becomes 8^9 instead of 1, and the checksum stays valid.
    tar.swap(125, 134);

    assert!(matches!(list(tar.as_slice()), Err(Error::TooLarge)));
}

#[test]
fn digest_cannot_be_computed_without_the_salt() {
    let tree = tree::empty();

    let [own, guess] = ["secret", ""].map(|salt| pack("shop", salt, &tree).unwrap());

    assert_ne!(own.archive, guess.archive);
    assert_eq!(own.files, guess.files);
}

#[test]
fn upload_has_the_packed_content_of_a_file_that_has_grown() {
    let dir = tempfile::tempdir().unwrap();
    let sizes = [0, 1, 512, 200_000];
    let packed =
        directory(sizes.map(|size| file(&dir, &size.to_string(), &"x".repeat(size), 0o644))).unwrap();
    file(&dir, "1", "x and more", 0o644);

    let tar = tar_of(&packed).unwrap();

    assert_eq!(ProjectArchive::of_layer("shop", Digest::of(&tar)), packed.archive);
    assert_eq!(list(tar.as_slice()).unwrap(), packed.files);
}

#[test]
fn upload_names_a_file_that_has_changed() {
    let dir = tempfile::tempdir().unwrap();
    for content in ["two", "on", "three"] {
        let packed = directory([file(&dir, "a", "one", 0o644)]).unwrap();
        file(&dir, "a", content, 0o644);

        let error = tar_of(&packed).unwrap_err().to_string();

        assert!(error.ends_with("/a has changed during the deployment: deploy again"), "{content}: {error}");
    }
}

#[test]
fn private_files_are_marked_up_to_a_limit() {
    let dir = tempfile::tempdir().unwrap();
    let archive = |count: usize, mode| {
        let files = (0..count).map(|number| file(&dir, &number.to_string(), "", mode));
        pack("shop", "", &files.chain(tree::empty()).collect()).unwrap().archive
    };

    for (count, is_marked) in [(1, true), (100, true), (101, false)] {
        let public = archive(count, 0o644);

        assert_eq!(archive(count, 0o600) != public, is_marked, "{count}");
    }
}

#[test]
fn only_regular_files_of_the_archive_can_be_marked_as_private() {
    let dir = tempfile::tempdir().unwrap();
    let packed =
        directory([file(&dir, "a", "", 0o644), ("link".into(), Entry::Symlink("/".into()))]).unwrap();
    for (path, is_valid) in [("a", true), ("", false), ("link", false), ("link/a", false), ("../a", false)] {
        let mut tar = tar_of(&packed).unwrap();
        let end = tar.split_off(tar.len() - 2 * header::BLOCK_BYTES);
        header::write_metadata(private_files::NAME, format!("{path}\0").as_bytes(), &mut tar);
        tar.extend(end);

        assert_eq!(list(tar.as_slice()).is_ok(), is_valid, "{path}");
    }
}
