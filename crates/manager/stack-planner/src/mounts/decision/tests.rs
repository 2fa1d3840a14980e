use std::collections::{BTreeMap, BTreeSet};

use engine_json::ProjectMount;
use image_reference::{Digest, ProjectArchive};
use model::WrittenPath;

use super::*;
use crate::mounts::facts::{RunningService, StoredProject};
use crate::mounts::names::Names;

/// Parses a path in `/p`, followed by its properties. By default, it is a writable directory of a new service.
fn source(service: String, words: &[&str]) -> Source {
    let is = |word: &str| words.contains(&word);
    let kinds = [("file", PathKind::File), ("missing", PathKind::Missing), ("socket", PathKind::Other)];
    Source {
        mount: ProjectMount {
            service,
            source: Path::new("/p").join(words[0]),
            target: "/t".into(),
            is_read_only: is("ro"),
            is_relative: !is("absolute"),
            upload: (is("ship") || is("no-ship")).then_some(is("ship")),
            ..ProjectMount::default()
        },
        kind: kinds.into_iter().find(|(word, _)| is(word)).map_or(PathKind::Directory, |(_, kind)| kind),
        is_data_file: is("data"),
        is_single: true,
        eligible: BTreeSet::new(),
    }
}

/// Each mount has its own service, which runs if it has one of the words `binds=PATH`, `volume=PATH` and `uploaded`. With
/// `docker`, that client has deployed it. `removed` and `orphan` describe a service that is not in the files.
fn facts(mounts: &str) -> Facts {
    let mut facts = Facts {
        names: Names::new("s", Path::new("/p"), &[]),
        sources: Vec::new(),
        nodes: Vec::new(),
        volumes: BTreeSet::new(),
        project: StoredProject::default(),
        orphans: BTreeSet::new(),
        mounted_volumes: BTreeMap::new(),
        services: BTreeMap::new(),
        host_directories: BTreeMap::new(),
        targets: BTreeSet::new(),
    };
    for (index, text) in mounts.split(" | ").enumerate() {
        let words: Vec<&str> = text.split(' ').collect();
        let source = source(format!("s_{index}"), &words);
        add_service(&mut facts, &source.mount, &words);
        if words.contains(&"orphan") {
            facts.orphans.insert(source.mount.service);
        } else if !words.contains(&"removed") {
            facts.targets.insert((source.mount.service.clone(), "/t".into()));
            facts.sources.push(source);
        }
    }
    facts
}

/// `was=PATH` is the source before an edit, and `was-rw` the mode.
fn add_service(facts: &mut Facts, mount: &ProjectMount, words: &[&str]) {
    let is = |word: &str| words.contains(&word);
    let value = |key: &str| words.iter().find_map(|word| word.strip_prefix(key));
    let (running, location) = if let Some(host) = value("binds=") {
        (Running::HostPath(host.into()), Some(host.to_owned()))
    } else if let Some(dir) = value("volume=") {
        let name = facts.names.volume(Path::new(dir)) + if is("of-file") { "-file" } else { "" };
        facts.volumes.insert(name.clone());
        (Running::Volume(name.clone()), Some(name))
    } else if is("uploaded") {
        (Running::Uploaded(ProjectArchive::new("s", Digest::of(b""))), None)
    } else {
        return;
    };
    let named = (!is("docker")).then(|| format!("./{}", value("was=").unwrap_or(words[0])));
    facts.project.paths.extend(location.filter(|_| !is("ro") || is("was-rw")).map(|location| WrittenPath {
        service: mount.service.clone(),
        target: mount.target.clone(),
        location,
        source: named.clone().unwrap_or_default(),
        is_abandoned: is("abandoned"),
    }));
    if !is("removed") {
        let service = RunningService {
            mounts: [(PathBuf::from("/t"), running)].into(),
            sources: model::ProjectPaths(named.into_iter().map(|it| ("/t".to_owned(), it)).collect()),
            ..RunningService::default()
        };
        facts.services.insert(mount.service.clone(), service);
    }
}

fn check(cases: &[(&str, &str)]) {
    for (mounts, expected) in cases {
        let texts = decide(&facts(mounts)).into_iter().map(|(_, decision)| match decision {
            Decision::HostPath(path) => format!("host {}", path.display()),
            Decision::FileVolume => "file volume".to_owned(),
            Decision::Uploaded => "uploaded".to_owned(),
            Decision::Volume(root) => format!("volume {}", root.display()),
        });
        assert_eq!(texts.collect::<Vec<_>>().join(" | "), *expected, "{mounts}");
    }
}

#[test]
fn compose_file_decides_what_a_new_mount_is() {
    check(&[
        ("d", "volume /p/d"),
        ("d missing", "volume /p/d"),
        ("d ro", "uploaded"),
        ("d ro ship", "uploaded"),
        ("d missing ro", "uploaded"),
        ("d socket", "uploaded"),
        ("d file", "uploaded"),
        ("d file data", "file volume"),
        ("d file ship", "file volume"),
        ("d file data ro", "uploaded"),
        ("d no-ship", "host /p/d"),
        ("d file ro no-ship", "host /p/d"),
        ("d absolute", "host /p/d"),
        ("d absolute ro", "host /p/d"),
        ("d absolute ship", "volume /p/d"),
    ]);
}

#[test]
fn mounts_of_a_written_path_share_its_location() {
    check(&[
        ("d/x file | d ro | d", "volume /p/d | volume /p/d | volume /p/d"),
        ("d | d/x missing ro", "volume /p/d | volume /p/d"),
        ("d | d ro uploaded", "volume /p/d | volume /p/d"),
        ("d file ro | d file data", "file volume | file volume"),
        ("d | d no-ship | d/x ro", "host /p/d | host /p/d | host /p/d/x"),
        ("d | d binds=/old/d | d/x ro", "host /old/d | host /old/d | host /old/d/x"),
        ("d volume=/p/d orphan | d ro", "volume /p/d"),
        ("d ro | d/x", "uploaded | volume /p/d/x"),
        ("d | dx ro", "volume /p/d | uploaded"),
        ("d absolute | d/x ro", "host /p/d | uploaded"),
    ]);
}

#[test]
fn existing_stack_keeps_its_data_where_it_is() {
    check(&[
        ("d binds=/p/d", "host /p/d"),
        ("d binds=/old/d", "host /old/d"),
        ("d binds=/old/d no-ship", "host /old/d"),
        ("d binds=/old/d docker", "host /old/d"),
        ("d ro binds=/old/d | d ro", "host /old/d | host /old/d"),
        ("d ro binds=/old/d | d ro uploaded", "host /old/d | uploaded"),
        ("d binds=/old/d removed | d", "host /old/d"),
        ("d binds=/old/d docker removed | d", "host /old/d"),
        ("d absolute volume=/p/d", "volume /p/d"),
        ("d absolute ro uploaded", "uploaded"),
        ("d | d/x volume=/p/d/x", "volume /p/d | volume /p/d/x"),
        ("d volume=/p/d removed | d/x", "volume /p/d"),
        ("d file volume=/p/d of-file", "file volume"),
        ("d missing volume=/p/d of-file", "file volume"),
        ("d missing ro was-rw volume=/p/d", "volume /p/d"),
        ("d ro was-rw volume=/p/d", "volume /p/d"),
        ("d missing uploaded", "uploaded"),
    ]);
}

#[test]
fn location_changes_if_the_file_says_so() {
    check(&[
        ("d binds=/old/d ship", "volume /p/d"),
        ("d file binds=/old/d ship", "file volume"),
        ("d ro binds=/old/d ship", "uploaded"),
        ("d binds=/old/d ship | d/x ro binds=/old/d/x", "volume /p/d | volume /p/d"),
        ("d binds=/old/d | d ro uploaded ship", "host /old/d | uploaded"),
        ("d volume=/p/d no-ship | d ro volume=/p/d", "host /p/d | host /p/d"),
        ("d ro was-rw volume=/p/d ship", "uploaded"),
        ("d file volume=/p/d", "uploaded"),
        ("d absolute binds=/old/d", "host /p/d"),
        ("e was=d binds=/old/d", "volume /p/e"),
        ("x binds=/p/d/x docker", "volume /p/x"),
        ("d binds=/old/d removed abandoned | d", "volume /p/d"),
    ]);
}

#[test]
fn path_in_the_home_directory_has_the_same_name_in_every_checkout() {
    let mounts = [ProjectMount { home: Some("/p".into()), ..source(String::new(), &["d"]).mount }];
    for dir in ["/p", "/p/a/b", "/srv"] {
        assert_eq!(Names::new("s", Path::new(dir), &mounts).relative(Path::new("/p/d")), "~/d");
    }
}
