//! The semantics of `docker cp`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use archive::{Error, MountPolicy, Owner, PackOptions, Replace, TopEntry, TopMetadata, UnpackOptions};
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use crate::support::{PRESERVE_ALL, create_tree, names, pack, root};

#[test]
fn entries_begin_with_the_base_name() {
    let dir = tempfile::tempdir().unwrap();
    create_tree(dir.path(), "a/b/file=x a/link->b top->/a/b");
    let cases = [
        ("/a/b", TopEntry::BaseName, "b/ b/file"),
        ("a/b/", TopEntry::BaseName, "b/ b/file"),
        ("/a/b/.", TopEntry::BaseName, "./ ./file"),
        ("/a/b/file", TopEntry::BaseName, "file"),
        ("/a/link", TopEntry::BaseName, "link"),
        ("/a/link/", TopEntry::BaseName, "link/ link/file"),
        ("/top/file", TopEntry::BaseName, "file"),
        ("/", TopEntry::BaseName, "/ /a/ /a/b/ /a/b/file /a/link /top"),
        ("/a", TopEntry::Dot, "./ ./b/ ./b/file ./link"),
        ("/", TopEntry::Omitted, "a/ a/b/ a/b/file a/link top"),
    ];
    for (path, top, expected) in cases {
        let archive = pack(dir.path(), path, top).unwrap();
        assert_eq!(names(&archive).join(" "), expected, "{path} {top:?}");
    }
    assert!(matches!(pack(dir.path(), "/gone", TopEntry::BaseName), Err(Error::NotFound { .. })));
    assert!(matches!(pack(dir.path(), "/a/b/file/", TopEntry::BaseName), Err(Error::NotADirectory { .. })));
}

#[test]
fn overwriting_depends_on_entry_kind_and_replace_mode() {
    let cases = [
        ("x=old", "x=new", Replace::SameKind, "x=new"),
        ("x->old", "x=new", Replace::SameKind, "x=new"),
        ("x/kept=1", "x/added=2", Replace::SameKind, "x/added x/kept"),
        (
            "x/kept=1",
            "x=new",
            Replace::SameKind,
            "cannot overwrite directory \"/x\" with non-directory \"x\"",
        ),
        ("x=old", "x/y=1", Replace::SameKind, "cannot overwrite non-directory \"/x\" with directory \"x/\""),
        ("x/gone/deep=1", "x=new", Replace::Anything, "x=new"),
        ("x=old", "x/y=1", Replace::Anything, "x/y"),
        ("x->y y/", "x/z=1", Replace::Anything, "x/z y"),
    ];
    for (present, archive, replace, expected) in cases {
        let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        create_tree(source.path(), archive);
        create_tree(target.path(), present);
        let archive = pack(source.path(), "/", TopEntry::Omitted).unwrap();

        let result =
            root(target.path()).unpack(Path::new("/"), &*archive, UnpackOptions { replace, ..PRESERVE_ALL });

        match result {
            Err(error) => assert_eq!(error.to_string(), expected, "{present}"),
            Ok(()) if expected.contains('=') => {
                assert_eq!(fs::read_to_string(target.path().join("x")).unwrap(), "new", "{present}");
                assert!(!fs::symlink_metadata(target.path().join("x")).unwrap().is_symlink());
            }
            Ok(()) => {
                let all = names(&pack(target.path(), "/", TopEntry::Omitted).unwrap());
                let leaves = all.iter().filter(|name| *name != "x/").map(|name| name.trim_end_matches('/'));
                assert_eq!(leaves.collect::<Vec<_>>().join(" "), expected, "{present}");
            }
        }
    }
}

#[test]
fn extraction_needs_an_existing_directory() {
    let (source, target) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    create_tree(source.path(), "file=x");
    create_tree(target.path(), "dir/ plain=1 link->/dir");
    fs::set_permissions(target.path().join("dir"), std::os::unix::fs::PermissionsExt::from_mode(0o710))
        .unwrap();
    let archive = pack(source.path(), "/", TopEntry::Dot).unwrap();
    let unpack_into = |path: &str| {
        let unpacking = UnpackOptions {
            owner: Owner::Fixed { uid: 12, gid: 34 },
            top: TopMetadata::Keep,
            ..PRESERVE_ALL
        };
        root(target.path()).unpack(Path::new(path), &*archive, unpacking)
    };

    assert!(matches!(unpack_into("/gone"), Err(Error::NotFound { .. })));
    assert!(matches!(unpack_into("/plain"), Err(Error::NotADirectory { .. })));
    unpack_into("/link").unwrap();

    let file = fs::metadata(target.path().join("dir/file")).unwrap();
    assert_eq!((file.uid(), file.gid()), (12, 34));
    let directory = fs::metadata(target.path().join("dir")).unwrap();
    assert_eq!((directory.uid(), directory.mode() & 0o777), (0, 0o710));
}

#[test]
fn mount_points_are_packed_empty_on_request() {
    let dir = tempfile::tempdir().unwrap();
    create_tree(dir.path(), "data/ hosts=own plain=1 host=1");
    let path = |name: &str| dir.path().join(name);
    mount(Some("tmpfs"), &path("data"), Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
    fs::write(path("data/secret"), "x").unwrap();
    mount(Some(&path("plain")), &path("hosts"), None::<&str>, MsFlags::MS_BIND, None::<&str>).unwrap();
    let packed = |mounts| {
        let mut archive = Vec::new();
        root(dir.path())
            .pack(Path::new("/"), PackOptions { top: TopEntry::Omitted, mounts }, &mut archive)
            .unwrap();
        archive
    };

    let (crossing, empty) = (packed(MountPolicy::Cross), packed(MountPolicy::Empty));
    let _ = umount2(&path("hosts"), MntFlags::MNT_DETACH);
    let _ = umount2(&path("data"), MntFlags::MNT_DETACH);

    assert_eq!(names(&crossing).join(" "), "data/ data/secret host hosts plain");
    assert_eq!(names(&empty).join(" "), "data/ host hosts plain");
}
