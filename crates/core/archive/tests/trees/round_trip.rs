//! Round trips: packed and unpacked, or copied, a tree is unchanged.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};

use archive::TopEntry;
use proptest::prelude::*;

use crate::support::{create_all_file_types, create_tree, describe, names, pack, root, unpack};

#[test]
fn tree_round_trips_through_an_archive() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    create_all_file_types(source.path());

    let archive = pack(source.path(), "/", TopEntry::Dot).unwrap();
    unpack(target.path(), &archive).unwrap();

    assert_eq!(describe(target.path()), describe(source.path()));
    assert!(fs::metadata(target.path().join("sparse")).unwrap().blocks() < 100);
    // Unpacking over an existing tree, as in an import into a volume.
    unpack(target.path(), &archive).unwrap();
    assert_eq!(describe(target.path()), describe(source.path()));
    assert_eq!(pack(target.path(), "/", TopEntry::Dot).unwrap(), archive);
}

#[test]
fn copied_tree_equals_the_original() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::create_dir(source.path().join("data")).unwrap();
    create_all_file_types(&source.path().join("data"));
    create_tree(source.path(), "link->data");

    root(source.path()).copy(Path::new("/link"), &root(target.path())).unwrap();

    assert_eq!(describe(target.path()), describe(&source.path().join("data")));
    assert!(fs::metadata(target.path().join("sparse")).unwrap().blocks() < 100);
    let bytes: u64 = root(target.path()).size_bytes(Path::new("/")).unwrap();
    assert!(bytes > 20 << 20 && bytes < 21 << 20, "{bytes}");
}

#[test]
fn archives_interoperate_with_gnu_tar() {
    let source = tempfile::tempdir().unwrap();
    create_all_file_types(source.path());
    let expected = describe(source.path());
    let target = tempfile::tempdir().unwrap();
    let archive = pack(source.path(), "/", TopEntry::Dot).unwrap();
    let mut tar = Command::new("tar")
        .args(["-xp", "--xattrs", "--xattrs-include=*", "-C"])
        .arg(target.path())
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    std::io::Write::write_all(&mut tar.stdin.take().unwrap(), &archive).unwrap();
    assert!(tar.wait().unwrap().success());
    assert_eq!(describe(target.path()), expected);

    for (format, keeps_all) in [("posix", true), ("gnu", false)] {
        let mut command = Command::new("tar");
        command.arg("-c").arg(format!("--format={format}"));
        if keeps_all {
            command.args(["--xattrs", "--xattrs-include=*"]);
        }
        let output = command.arg("-C").arg(source.path()).arg(".").output().unwrap();
        let target = tempfile::tempdir().unwrap();
        unpack(target.path(), &output.stdout).unwrap();
        if keeps_all {
            assert_eq!(describe(target.path()), expected);
        } else {
            assert_eq!(
                names(&pack(target.path(), "/", TopEntry::Dot).unwrap()).len(),
                expected.lines().count()
            );
        }
    }
}

fn any_name() -> impl Strategy<Value = String> {
    proptest::string::string_regex("[a-cü]{1,3}|x{90,120}").unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn any_tree_is_the_same_after_packing_and_after_copying(
        files in proptest::collection::vec(
            (proptest::collection::vec(any_name(), 1..4), 0..3u8, 0..9000usize, 0..0o7777u32), 0..12),
    ) {
        let source = tempfile::tempdir().unwrap();
        for (path, kind, size, mode) in &files {
            let path = source.path().join(path.join("/"));
            // The path may already be a file.
            let Ok(()) = fs::create_dir_all(path.parent().unwrap()) else { continue };
            match kind {
                _ if fs::symlink_metadata(&path).is_ok() => {}
                0 => fs::create_dir(&path).unwrap(),
                1 => std::os::unix::fs::symlink("x".repeat(*size % 300 + 1), &path).unwrap(),
                _ => {
                    let content: Vec<u8> = (0..*size).map(|at| (at / 700 % 3) as u8).collect();
                    fs::write(&path, content).unwrap();
                    fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(*mode)).unwrap();
                }
            }
        }
        let (unpacked, copied) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());

        unpack(unpacked.path(), &pack(source.path(), "/", TopEntry::Dot).unwrap()).unwrap();
        root(source.path()).copy(Path::new("/"), &root(copied.path())).unwrap();

        prop_assert_eq!(describe(unpacked.path()), describe(source.path()));
        prop_assert_eq!(describe(copied.path()), describe(source.path()));
    }
}
