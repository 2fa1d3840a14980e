//! Tests of copying files into and out of containers.

use std::process::Command;

use engine::{ArchiveChunks, ErrorKind, ExtractOptions};
use engine_json::container::ChangeKind;
use serde_json::json;

use crate::host::TestHost;

fn collect_chunks(host: &TestHost, mut chunks: ArchiveChunks) -> Vec<u8> {
    host.block_on(async {
        let mut bytes = Vec::new();
        while let Some(chunk) = chunks.recv().await {
            bytes.extend(chunk.unwrap());
        }
        bytes
    })
}

/// Returns an archive with one file.
fn archive(host: &TestHost, text: &str) -> std::io::Cursor<Vec<u8>> {
    let dir = host.dir.path().join("packed");
    std::fs::create_dir_all(&dir).unwrap();
    std::fs::write(dir.join("page"), text).unwrap();
    let output = Command::new("tar").arg("-cC").arg(&dir).arg("page").output().unwrap();
    std::io::Cursor::new(output.stdout)
}

/// Lists the contents of an archive.
fn names(host: &TestHost, archive: &[u8]) -> String {
    let file = host.dir.path().join("read.tar");
    std::fs::write(&file, archive).unwrap();
    String::from_utf8(Command::new("tar").arg("-tf").arg(&file).output().unwrap().stdout).unwrap()
}

pub fn files_are_copied_to_and_from_running_and_stopped_containers(host: &TestHost) {
    let engine = host.engine();
    let script = "while ! test -e /vol/page; do sleep 0.05; done; cat /vol/page /srv/page; exec sleep 1000";
    host.create("box", script, json!({ "HostConfig": { "Binds": ["data:/vol"] } }));

    host.block_on(engine.put_archive("box", "/srv", ExtractOptions::default(), archive(host, "early\n")))
        .unwrap();
    host.start("box");
    host.block_on(engine.put_archive("box", "/vol", ExtractOptions::default(), archive(host, "late\n")))
        .unwrap();
    host.wait_until("it finds both", || host.logs("box") == "late\nearly\n");
    let (stat, chunks) = host.block_on(engine.get_archive("box", "/vol/page")).unwrap();
    let copied = collect_chunks(host, chunks);

    assert_eq!((stat.name.as_str(), stat.size, names(host, &copied).as_str()), ("page", 5, "page\n"));
    host.stop("box");
    assert_eq!(host.block_on(engine.path_stat("box", "/vol/page")).unwrap().size, 5);
    let changes = host.block_on(engine.changes("box")).unwrap();
    assert!(changes.iter().any(|change| change.path == "/srv/page" && change.kind == ChangeKind::Added));
    let exported = collect_chunks(host, host.block_on(engine.export("box")).unwrap());
    let exported_names = names(host, &exported);
    assert!(
        exported_names.contains("srv/page\n") && exported_names.contains("bin/busybox\n"),
        "{exported_names}"
    );
    assert!(!exported_names.contains("vol/page"), "{exported_names}");
}

pub fn copy_to_read_only_or_invalid_paths_is_refused(host: &TestHost) {
    let engine = host.engine();
    host.create(
        "box",
        "true",
        json!({ "HostConfig": { "ReadonlyRootfs": true, "Binds": ["data:/vol:ro", "open:/open"] } }),
    );
    let put = |path: &str| {
        let put = engine.put_archive("box", path, ExtractOptions::default(), archive(host, "x"));
        host.block_on(put).map_err(|error| (error.kind(), error.message().to_owned()))
    };

    assert_eq!(put("/vol"), Err((ErrorKind::Forbidden, "mounted volume is marked read-only".to_owned())));
    assert_eq!(put("/srv"), Err((ErrorKind::Forbidden, "container rootfs is marked read-only".to_owned())));
    assert_eq!(put("/open"), Ok(()));
    assert_eq!(
        put("/open/page"),
        Err((ErrorKind::Invalid, "extraction point is not a directory".to_owned()))
    );
    let missing = host.block_on(engine.path_stat("box", "/nope")).unwrap_err();
    assert_eq!(
        (missing.kind(), missing.message()),
        (ErrorKind::NotFound, "Could not find the file /nope in container box")
    );
}
