//! The embedded image.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use image::Reference;

use crate::support::TestStore;

fn name() -> Reference {
    "drover/whoami".parse().unwrap()
}

fn write_program(store: &TestStore, content: &[u8]) -> std::path::PathBuf {
    let path = store.directory.path().join("program");
    let fresh = store.directory.path().join("program.new");
    fs::write(&fresh, content).unwrap();
    fs::set_permissions(&fresh, fs::Permissions::from_mode(0o755)).unwrap();
    fs::rename(&fresh, &path).unwrap();
    path
}

#[tokio::test]
async fn program_becomes_an_image_that_shares_its_file() {
    let store = TestStore::open().await;
    let program = write_program(&store, &[7; 100_000]);

    let image = store.images.install_embedded(&name(), &program).await.unwrap();

    let inside = fs::metadata(image.layers[0].join("drover")).unwrap();
    assert_eq!(inside.ino(), fs::metadata(&program).unwrap().ino());
    assert_eq!(image.config.entrypoint.as_deref().unwrap(), ["/drover", "whoami"]);
    assert_eq!(image.config.exposed_ports, ["8080/tcp"]);
    assert_eq!(image.repo_tags, ["drover/whoami:latest"]);
    assert_eq!(store.images.find("drover/whoami").unwrap(), image);
    store.assert_clean(1);
}

#[tokio::test]
async fn program_that_is_not_static_finds_its_libraries() {
    let store = TestStore::open().await;
    // Debian's programs are dynamically linked.
    let program = write_program(&store, &fs::read("/bin/true").unwrap());

    let image = store.images.install_embedded(&name(), &program).await.unwrap();

    let ended =
        std::process::Command::new("chroot").arg(&image.layers[0]).args(["/drover", "whoami"]).status();
    assert!(ended.unwrap().success());
    assert!(image.layers[0].join("lib64").is_dir());
    store.assert_clean(1);
}

#[tokio::test]
async fn same_program_is_recognised_without_being_read() {
    let store = TestStore::open().await;
    let program = write_program(&store, &[7; 100_000]);
    let first = store.images.install_embedded(&name(), &program).await.unwrap();
    let list = store.root().join("images.json");
    let before = fs::metadata(&list).unwrap().ino();

    let second = store.images.install_embedded(&name(), &program).await.unwrap();
    let elsewhere = TestStore::open().await;
    let third = elsewhere.images.install_embedded(&name(), &program).await.unwrap();

    assert_eq!(first, second);
    assert_eq!(fs::metadata(&list).unwrap().ino(), before, "nothing was written");
    assert_eq!(third.id, first.id);
}

#[tokio::test]
async fn changed_program_is_installed_again() {
    let store = TestStore::open().await;
    let old = store.images.install_embedded(&name(), &write_program(&store, b"old")).await.unwrap();

    let new = store.images.install_embedded(&name(), &write_program(&store, b"new")).await.unwrap();

    assert_ne!(old.id, new.id);
    assert_eq!(fs::read(new.layers[0].join("drover")).unwrap(), b"new");
    assert_eq!(fs::read(old.layers[0].join("drover")).unwrap(), b"old", "running containers keep theirs");
    assert_eq!(store.images.find("drover/whoami").unwrap().id, new.id);
}

#[tokio::test]
async fn embedded_image_saves_and_loads_like_any_other() {
    let store = TestStore::open().await;
    let image = store.images.install_embedded(&name(), &write_program(&store, &[3; 1000])).await.unwrap();
    let file = store.directory.path().join("saved.tar");
    store
        .images
        .save(&["drover/whoami".into()], tokio::fs::File::create(&file).await.unwrap())
        .await
        .unwrap();
    let elsewhere = TestStore::open().await;

    elsewhere.load(fs::read(&file).unwrap()).await.unwrap();

    let loaded = elsewhere.images.inspect("drover/whoami").unwrap();
    assert_eq!(loaded.id, image.id);
    assert_eq!(fs::metadata(loaded.layers[0].join("drover")).unwrap().mode() & 0o7777, 0o755);
}

#[tokio::test]
async fn digest_cache_does_not_change_the_id() {
    let (store, cache) = (TestStore::open().await, tempfile::tempdir().unwrap());

    for content in ["first program", "second program"] {
        let program = write_program(&store, content.as_bytes());
        let expected = store.images.install_embedded(&name(), &program).await.unwrap().id;
        let install_elsewhere = async || {
            let (other, cache) = (TestStore::open().await, Some(cache.path().to_owned()));
            other.images.install_embedded_with(&name(), &program, cache).await.unwrap().id
        };

        assert_eq!(install_elsewhere().await, expected, "without an entry");
        assert_eq!(install_elsewhere().await, expected, "with an entry");
        for entry in fs::read_dir(cache.path()).unwrap() {
            fs::write(entry.unwrap().path(), "sha256:12").unwrap();
        }
        assert_eq!(install_elsewhere().await, expected, "with an incomplete entry");
    }
    assert_eq!(fs::read_dir(cache.path()).unwrap().count(), 2);
}

#[tokio::test]
async fn missing_program_is_named() {
    let store = TestStore::open().await;

    let error =
        store.images.install_embedded(&name(), std::path::Path::new("/no/such/program")).await.unwrap_err();

    assert!(error.error_chain().contains("/no/such/program"), "{}", error.error_chain());
    store.assert_clean(0);
}

#[tokio::test]
async fn embedded_image_is_not_pruned() {
    let store = TestStore::open().await;
    let installed = store.images.install_embedded(&name(), &write_program(&store, b"program")).await.unwrap();
    let all = image::PruneFilter { scope: image::PruneScope::Unused, ..image::PruneFilter::default() };

    store.images.prune(&all, Vec::new()).await.unwrap();

    assert!(store.images.find(&name().to_string()).is_some_and(|image| image.id == installed.id));
}
