//! Layers without entries for their parent directories.

use std::fs;
use std::os::unix::fs::MetadataExt;

use image::Image;

use crate::support::{LayerBuilder, TestStore, docker_archive, in_mount_namespace, mount_overlay};

/// Builds a layer from words: `PATH` is a file, and `PATH:MODE:OWNER` a directory.
fn layer(words: &str) -> Vec<u8> {
    let add = |layer: LayerBuilder, word: &str| match word.split(':').collect::<Vec<_>>()[..] {
        [path, mode, owner] => {
            layer.pax(&[("SCHILY.xattr.user.owner", owner.as_bytes())]).special(|header| {
                header.set_path(path).unwrap();
                header.set_entry_type(tar::EntryType::Directory);
                header.set_mode(u32::from_str_radix(mode, 8).unwrap());
                header.set_uid(owner.parse().unwrap());
            })
        }
        _ => layer.file(word, if word.contains(".wh.") { b"" } else { b"content" }),
    };
    words.split(' ').fold(LayerBuilder::new(), add).tar()
}

/// Loads an image whose layers are separated by `|`.
async fn load(store: &TestStore, name: &str, layers: &str) -> Image {
    let layers: Vec<_> = layers.split(" | ").map(layer).collect();
    store.load(docker_archive(&[(&[name], &layers)])).await.unwrap();
    store.images.inspect(name).unwrap()
}

/// Mounts an image, and returns its files in the notation of [`layer`].
fn mounted(image: &Image) -> String {
    let target = tempfile::tempdir().unwrap();
    let mut words = in_mount_namespace(|| {
        mount_overlay(&image.layers, target.path());
        let (mut words, mut directories) = (Vec::new(), vec![target.path().to_owned()]);
        while let Some(directory) = directories.pop() {
            for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
                let (name, metadata) =
                    (path.strip_prefix(&target).unwrap().display(), path.metadata().unwrap());
                if metadata.is_file() {
                    words.push(name.to_string());
                    continue;
                }
                let owner = xattr::get(&path, "user.owner").unwrap().unwrap_or(b"0".to_vec());
                assert_eq!(owner, metadata.uid().to_string().as_bytes(), "the attribute of {name}");
                words.push(format!("{name}:{:o}:{}", metadata.mode() & 0o7777, metadata.uid()));
                directories.push(path);
            }
        }
        words
    });
    words.sort_by_key(|word| word.replace(':', " "));
    words.join(" ")
}

#[tokio::test]
async fn directories_without_entries_keep_the_metadata_of_lower_layers() {
    let store = TestStore::open().await;

    for (layers, expected) in [
        ("tmp:1777:0 | tmp/f", "tmp:1777:0 tmp/f"),
        ("a:750:1 a/b:700:2 a/b/old | a/b/.wh.old", "a:750:1 a/b:700:2"),
        ("a:750:1 a/b:700:2 | a:711:3 a/b/f", "a:711:3 a/b:700:2 a/b/f"),
        ("a:700:1 | a/f | x | a/b/g", "a:700:1 a/b:755:0 a/b/g a/f x"),
        ("a:700:1 | a/f | a:711:2", "a:711:2 a/f"),
        ("a:700:1 | a/f a:755:0", "a:755:0 a/f"),
        ("a:700:1 | a/f | a:711:2 | a/f", "a:711:2 a/f"),
        ("a:700:1 a/b:700:2 | a/.wh..wh..opq a/b/f", "a:700:1 a/b:755:0 a/b/f"),
        ("a:700:1 a/old | .wh.a | a/f", "a:755:0 a/f"),
        ("a:700:1 a/old | .wh.a a/f", "a:755:0 a/f"),
        ("a:700:1 | a/f | .wh.a b/f", "b:755:0 b/f"),
    ] {
        assert_eq!(mounted(&load(&store, "test:1", layers).await), expected, "{layers}");
    }
}

#[tokio::test]
async fn shared_layer_inherits_from_each_image_separately() {
    let store = TestStore::open().await;
    load(&store, "one:1", "a:700:1 | a/f").await;
    let store = store.reopen().await;

    load(&store, "two:1", "a:1777:2 | a/f").await;
    let same = load(&store, "same:1", "a:755:0 x | a:755:0 y").await;

    let store = store.reopen().await;
    assert_eq!(mounted(&store.images.inspect("one:1").unwrap()), "a:700:1 a/f");
    assert_eq!(mounted(&store.images.inspect("two:1").unwrap()), "a:1777:2 a/f");
    assert_eq!(same.layers.len(), 2, "complete layers need no corrections");
    store.assert_clean(5);
}

#[tokio::test]
async fn image_of_an_earlier_version_stays_usable_and_is_corrected_when_it_is_loaded_again() {
    let store = TestStore::open().await;
    let image = load(&store, "old:1", "a:700:1 | a/f").await;
    fs::remove_dir_all(image.layers[0].parent().unwrap()).unwrap();
    let store = store.reopen().await;

    let before = mounted(&store.images.inspect("old:1").unwrap());
    let after = mounted(&load(&store, "old:1", "a:700:1 | a/f").await);

    assert_eq!((before.as_str(), after.as_str()), ("a:755:0 a/f", "a:700:1 a/f"));
}
