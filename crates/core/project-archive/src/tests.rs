use std::fs::{self, Permissions};
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use engine_json::{ArchiveBase, GitStatus, PrivateFile};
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

/// Version 0.1.0 has this digest too, so a deployment at the held format 6 restarts no service for a private file.
#[test]
fn format_6_never_changes_with_private_files_and_statuses() {
    let dir = tempfile::tempdir().unwrap();
    let tree: Tree = tree::empty().into_iter().chain([file(&dir, "key", "one", 0o600)]).collect();
    let statuses = tree.keys().cloned().zip([GitStatus::Tracked, GitStatus::Ignored]).collect();

    let packed = Source { statuses, origin: Some("a".into()), is_format_6: true, ..source(tree) }.pack();

    assert_eq!(
        packed.unwrap().archive.digest().hex(),
        "a1eb4a0936232e7409e643837582e078bdd24a00d63ad47a1a02cfffc12be29a"
    );
}

#[test]
fn git_status_of_each_entry_is_kept() {
    use engine_json::GitStatus::{Ignored, Tracked, Untracked};
    let tree = Tree::from(["", "a", "a/b"].map(|path| (path.to_owned(), Entry::Directory)));
    let statuses = tree.keys().cloned().zip([Untracked, Tracked, Ignored]).collect();

    let packed = Source { statuses, ..source(tree) }.pack();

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

fn source(tree: Tree) -> Source {
    Source { stack: "shop".into(), tree, ..Source::default() }
}

#[test]
fn private_file_keeps_its_mode_and_owner_from_format_7() {
    for (mode, uid) in [(0o600, 0), (0o400, 1000), (0o700, 1_234_567_890)] {
        let private = Some(PrivateFile { mode, uid });
        let entry = Entry::File { source: "/dev/null".into(), is_executable: mode == 0o700, private };
        let files = (0..101).map(|number| (number.to_string(), entry.clone()));
        let source = source(files.chain(tree::empty()).collect());

        let former = Source { is_format_6: true, origin: Some("a".into()), ..source.clone() }.pack().unwrap();

        assert!(source.pack().unwrap().files[1..].iter().all(|file| file.private == private));
        assert!(former.files.iter().all(|file| file.private.is_none() && file.origin.is_none()));
    }
}

/// Returns the source of a volume with 300 small files, after a shell script has changed them.
fn project(dir: &Path, script: &str) -> Source {
    let setup = "rm -rf site && mkdir -p site/many site/a/b && cd site && echo 1 | tee index a/b/c a/d $(seq -f many/%g 300)";
    let mut shell = std::process::Command::new("sh");
    let output = shell.args(["-c", &format!("umask 022 && {setup} && {script}")]).current_dir(dir).output();
    assert!(output.unwrap().status.success());
    let tree = tree::read(&dir.join("site"), &["/".into()]).unwrap();
    let status = |path: &str| if path == "new" { GitStatus::Untracked } else { GitStatus::Tracked };
    Source { statuses: tree.keys().map(|path| (path.clone(), status(path))).collect(), ..source(tree) }
}

fn base_of(source: &Source) -> ArchiveBase {
    let packed = source.pack().unwrap();
    ArchiveBase { layer: Digest::of(&tar_of(&packed).unwrap()), files: packed.files }
}

#[test]
fn layer_over_a_base_has_only_the_differences() {
    let dir = tempfile::tempdir().unwrap();
    let base = base_of(&project(dir.path(), "true"));
    for (script, expected) in [
        ("true", Some("")),
        ("echo 2 >a/b/c", Some("a a/b a/b/c")),
        ("touch new && rm index", Some(".wh.index new")),
        ("rm -r a", Some(".wh.a")),
        ("rm -r a && ln -s many a", Some("a")),
        ("rm index && mkdir index && touch index/x", Some("index index/x")),
        ("chmod 600 index && chmod +x a/d", Some("a a/d index")),
        ("echo 2 | tee many/*", None),
    ] {
        let source = Source { origin: Some("other".into()), ..project(dir.path(), script) };
        let whole = source.pack().unwrap();

        let packed = source.pack_over(&base, &whole).unwrap();

        assert_eq!((packed.is_some(), whole.is_small()), (expected.is_some(), false), "{script}");
        let Some(packed) = packed else { continue };
        let tar = tar_of(&packed).unwrap();
        let (mut reader, mut names) = (archive::TarReader::new(tar.as_slice()), Vec::new());
        while let Some(entry) = reader.next().unwrap() {
            names.extend(String::from_utf8(entry.path).unwrap().strip_prefix("content/").map(str::to_owned));
        }
        assert_eq!(Some(names.join(" ").as_str()), expected);
        assert_eq!(list_over(base.files.clone(), tar.as_slice()).unwrap(), whole.files, "{script}");
        assert_eq!(packed.archive, ProjectArchive::of_layers("shop", &[base.layer, Digest::of(&tar)]));
    }
}

#[test]
fn layer_cannot_reach_through_its_base_or_remove_other_paths() {
    let dir = tempfile::tempdir().unwrap();
    let base = base_of(&project(dir.path(), "ln -s many link"));
    let cases: [(&[(&str, Entry)], bool); 6] = [
        (&[("a", Entry::Whiteout)], true),
        (&[("absent", Entry::Whiteout)], false),
        (&[(".wh..opq", Entry::Whiteout)], false),
        (&[("link/x", Entry::Directory)], false),
        (&[("a", Entry::Directory), ("a", Entry::Whiteout)], false),
        (&[("a", Entry::Whiteout), ("a", Entry::Directory)], false),
    ];
    for (entries, is_valid) in cases {
        let mut tar = Vec::new();
        for (path, entry) in [("", Entry::Directory)].iter().chain(entries) {
            header::write_entry("", path, entry, 0, &mut tar);
        }
        tar.extend([0; 2 * header::BLOCK_BYTES]);

        assert_eq!(list_over(base.files.clone(), tar.as_slice()).is_ok(), is_valid, "{entries:?}");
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
        header::write_metadata(metadata::PRIVATE_FILES, format!("{path}\0").as_bytes(), &mut tar);
        tar.extend(end);

        assert_eq!(list(tar.as_slice()).is_ok(), is_valid, "{path}");
    }
}

#[test]
fn private_directory_keeps_its_mode_in_each_layer() {
    let dir = tempfile::tempdir().unwrap();
    let base = base_of(&project(dir.path(), "chmod 700 a"));
    let edited = project(dir.path(), "chmod 700 a && echo 2 >a/d");

    let layered = edited.pack_over(&base, &edited.pack().unwrap()).unwrap().unwrap();
    let former = Source { is_format_6: true, ..edited }.pack().unwrap();

    let private = layered.files.iter().filter_map(|file| Some((file.path.as_str(), file.private?.mode)));
    assert_eq!(Vec::from_iter(private), [("a", 0o700)]);
    assert!(former.files.iter().all(|file| file.private.is_none()));
}
