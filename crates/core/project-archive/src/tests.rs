use super::*;

fn directory(entries: impl IntoIterator<Item = (String, Entry)>) -> Result<Packed, Error> {
    pack("shop", "", &entries.into_iter().chain([(String::new(), Entry::Directory)]).collect())
}

/// Another digest would restart every service with uploaded files.
#[test]
fn format_never_changes() {
    let packed = directory([
        ("a".into(), Entry::File("one".into())),
        ("b".into(), Entry::Executable("two".into())),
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
    assert_eq!(files[1].digest, image_reference::Digest::of(long.as_bytes()).to_string());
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
    let mut tar = pack("shop", "", &Tree::from([(String::new(), Entry::File(vec![0]))])).unwrap().tar;
    // The size becomes 8^9 instead of 1, and the checksum stays valid.
    tar.swap(125, 134);

    assert!(matches!(list(tar.as_slice()), Err(Error::TooLarge)));
}

#[test]
fn digest_cannot_be_computed_without_the_salt() {
    let tree = Tree::from([(String::new(), Entry::File("password".into()))]);

    let [own, guess] = ["secret", ""].map(|salt| pack("shop", salt, &tree).unwrap());

    assert_ne!(own.archive, guess.archive);
    assert_eq!(own.files, guess.files);
}
