//! Image archives in the format of `docker save`: a valid one with a shell, and invalid ones.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::programs::program_path;

/// The image name in [`box_archive`].
const NAME: &str = "test/box:1";
const APPLETS: [&str; 8] = ["sh", "sleep", "cat", "echo", "tail", "env", "httpd", "dd"];

/// Writes the archive of a small image with busybox, called `test/box:1`.
pub fn box_archive(dir: &Path) -> PathBuf {
    box_archive_named(dir, NAME)
}

/// Writes the archive of the same image with another name.
pub fn box_archive_named(dir: &Path, name: &str) -> PathBuf {
    let root = dir.join("root");
    let _ = fs::remove_dir_all(&root);
    fs::create_dir_all(root.join("bin")).unwrap();
    fs::create_dir_all(root.join("tmp")).unwrap();
    // Images with different names have different layers, because a host does not read a layer again that it already
    // has.
    fs::write(root.join("tmp/name"), name).unwrap();
    fs::copy(program_path("busybox"), root.join("bin/busybox")).unwrap();
    for applet in APPLETS {
        std::os::unix::fs::symlink("busybox", root.join("bin").join(applet)).unwrap();
    }
    tar(dir, &["-C", "root", "-cf", "layer.tar", "."]);
    let sum = Command::new("sha256sum").arg(dir.join("layer.tar")).output().unwrap();
    let sum = String::from_utf8(sum.stdout).unwrap();
    let digest = sum.split_whitespace().next().unwrap();
    let config = serde_json::json!({
        "architecture": "amd64", "os": "linux",
        "config": {"Cmd": ["/bin/sh"], "Env": ["PATH=/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{digest}")]},
        "history": [],
    });
    fs::write(dir.join("config.json"), config.to_string()).unwrap();
    pack(dir, name, "good.tar")
}

fn pack(dir: &Path, name: &str, file: &str) -> PathBuf {
    let manifest =
        serde_json::json!([{"Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"]}]);
    fs::write(dir.join("manifest.json"), manifest.to_string()).unwrap();
    tar(dir, &["-cf", file, "manifest.json", "config.json", "layer.tar"]);
    dir.join(file)
}

/// Writes archives that must be refused, each with its defect: truncated, not an archive, and a layer that does not
/// match its digest.
pub fn broken_archives(dir: &Path) -> Vec<(&'static str, PathBuf)> {
    let archive = fs::read(box_archive_named(dir, "test/broken:1")).unwrap();
    let truncated = dir.join("cut.tar");
    fs::write(&truncated, &archive[..archive.len() / 2]).unwrap();
    let not_tar = dir.join("text.tar");
    fs::write(&not_tar, "this is no archive").unwrap();
    fs::write(dir.join("root/tmp/more"), "more").unwrap();
    tar(dir, &["-C", "root", "-cf", "layer.tar", "."]);
    let wrong_layer = pack(dir, "test/broken:1", "other.tar");
    vec![("truncated data", truncated), ("no tar format", not_tar), ("a wrong layer", wrong_layer)]
}

fn tar(dir: &Path, args: &[&str]) {
    let status = Command::new("tar").args(args).current_dir(dir).status().unwrap();
    assert!(status.success(), "tar {args:?}: {status}");
}
