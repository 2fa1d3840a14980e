use std::collections::{BTreeMap, BTreeSet};

use compose::{Location, ProjectMount};
use engine_json::{NodePaths, PathStatus};
use image_reference::{Digest, ProjectArchive};

use super::*;
use crate::stack::project_files::names::Names;
use crate::stack::project_files::report;

/// Parses a path in `/p`, followed by its properties. By default, it is a writable directory of a new service.
fn source(text: &str, names: &Names) -> Source {
    let words: Vec<&str> = text.split(' ').collect();
    let is = |word: &str| words.contains(&word);
    let value = |key: &str| words.iter().find_map(|word| word.strip_prefix(key)).map(PathBuf::from);
    let kinds = [("file", PathKind::File), ("missing", PathKind::Missing), ("socket", PathKind::Other)];
    let shipped = is("shipped").then(|| Running::Shipped(ProjectArchive::new("s", Digest::of(b""))));
    let volume = value("volume=").map(|dir| Running::Volume(names.volume(&dir)));
    Source {
        mount: ProjectMount {
            service: text.into(),
            source: names.dir.join(words[0]),
            target: "/t".into(),
            is_read_only: is("ro"),
            is_relative: !is("absolute"),
            home: is("home").then(|| names.dir.clone()),
            has_host_options: is("create"),
            ship: (is("ship") || is("no-ship")).then_some(is("ship")),
            at: Location::start_of(&"compose.yaml".into()),
        },
        kind: kinds.into_iter().find(|(word, _)| is(word)).map_or(PathKind::Directory, |(_, kind)| kind),
        running: value("binds=").map(Running::HostPath).or(shipped).or(volume),
        eligible: is("on-a").then(|| "a".to_owned()).into_iter().collect(),
    }
}

/// `cluster` has the words `NODE:PATH` and `NODE:down` for the nodes `a` and `b`, and `volume:PATH`.
fn facts(mounts: &str, cluster: &str) -> Facts {
    let names = Names::new("s", Path::new("/p"), &[]);
    let words: BTreeSet<&str> = cluster.split(' ').collect();
    let node = |name: &str| {
        let is = |word: &str| words.contains(format!("{name}:{word}").as_str());
        let status = |path: &str| {
            let kind = if is(path) { PathKind::Directory } else { PathKind::Missing };
            (path.to_owned(), PathStatus { kind, ..PathStatus::default() })
        };
        let paths =
            if is("down") { BTreeMap::new() } else { ["/p/d", "/p/d/x", "/old/d"].map(status).into() };
        NodePaths { node: name.into(), node_id: name.into(), available: !is("down"), paths }
    };
    let volumes = words.iter().filter_map(|word| word.strip_prefix("volume:"));
    Facts {
        sources: mounts.split(" | ").map(|text| source(text, &names)).collect(),
        nodes: vec![node("a"), node("b")],
        volumes: volumes.map(|dir| names.volume(Path::new(dir))).collect(),
        mounted_volumes: BTreeMap::new(),
        names,
    }
}

fn check(cases: &[(&str, &str, &str)]) {
    for (mounts, cluster, expected) in cases {
        let facts = facts(mounts, cluster);
        let texts = decide(&facts).into_iter().map(|(_, decision)| match decision {
            Decision::HostPath(path) => format!("host {}", path.display()),
            Decision::Shipped => "shipped".to_owned(),
            Decision::Volume(root) => format!("volume {}", root.display()),
        });
        assert_eq!(texts.collect::<Vec<_>>().join(" | "), *expected, "{mounts} with {cluster}");
    }
}

#[test]
fn new_mount_depends_on_its_kind_and_on_the_nodes() {
    check(&[
        ("d file", "", "shipped"),
        ("d ro", "a:/p/d", "shipped"),
        ("d ro", "a:/p/d b:/p/d", "host /p/d"),
        ("d ro on-a", "a:/p/d", "host /p/d"),
        ("d", "", "volume /p/d"),
        ("d missing ro", "", "volume /p/d"),
        ("d missing create", "", "host /p/d"),
        ("d", "b:/p/d", "host /p/d"),
        ("d missing ro", "b:/p/d", "host /p/d"),
        ("d socket", "b:/p/d", "host /p/d"),
        ("d home missing", "", "volume /p/d"),
        ("d home ro", "a:/p/d", "host /p/d"),
        ("d home create", "", "host /p/d"),
        ("d absolute ro", "", "shipped"),
        ("d absolute ro", "a:/p/d", "host /p/d"),
        ("d absolute missing", "", "host /p/d"),
    ]);
}

#[test]
fn paths_in_a_writable_directory_share_it() {
    check(&[
        ("d/x file | d ro | d", "", "volume /p/d | volume /p/d | volume /p/d"),
        ("d | dx ro", "", "volume /p/d | shipped"),
        ("d on-a | d", "b:/p/d", "host /p/d | host /p/d"),
        ("d | d binds=/old/d | d/x ro", "a:/old/d", "host /old/d | host /old/d | host /old/d/x"),
        ("d | d ro shipped", "", "volume /p/d | volume /p/d"),
    ]);
}

#[test]
fn path_in_the_home_directory_has_the_same_name_in_every_checkout() {
    let mounts = [facts("d home", "").sources.remove(0).mount];
    for dir in ["/p", "/p/a/b", "/srv"] {
        assert_eq!(Names::new("s", Path::new(dir), &mounts).relative(Path::new("/p/d")), "~/d");
    }
}

#[test]
fn earlier_decision_stays() {
    check(&[
        ("d binds=/old/d", "a:/old/d a:/p/d b:/p/d", "host /old/d"),
        ("d binds=/old/d", "a:down", "host /old/d"),
        ("d ro binds=/old/d", "a:/old/d", "host /old/d"),
        ("d ro shipped", "a:/p/d b:/p/d volume:/p/d", "shipped"),
        ("d missing shipped", "", "shipped"),
        ("d | d/x file shipped", "", "volume /p/d | shipped"),
        ("d", "volume:/p/d a:/p/d b:/p/d", "volume /p/d"),
        ("d | d/x", "volume:/p/d/x", "volume /p/d | volume /p/d/x"),
        ("d/x", "volume:/p/d", "volume /p/d"),
        ("d/x ro volume=/p/d", "", "volume /p/d"),
    ]);
}

#[test]
fn host_path_changes_if_it_has_no_data_or_the_file_says_so() {
    check(&[
        ("d file binds=/p/d", "", "shipped"),
        ("d ro binds=/old/d", "a:/old/d a:/p/d b:/p/d", "host /p/d"),
        ("d absolute binds=/old/d", "a:/old/d", "host /p/d"),
        ("e binds=/p/d", "a:/p/d", "volume /p/e"),
        ("d ship binds=/p/d", "a:/p/d b:/p/d", "volume /p/d"),
        ("d ro ship volume=/p/d", "volume:/p/d", "shipped"),
        ("d no-ship | d ro", "volume:/p/d", "host /p/d | host /p/d"),
    ]);
}

#[test]
fn data_that_a_service_does_not_get_is_reported() {
    for (mounts, cluster, expected) in [
        ("d", "a:/p/d", "is missing on b"),
        ("e volume=/p/d", "", "no longer mounts the volume s_d-"),
        ("d ro | d/x", "", "does not show what services write to ./d/x"),
        ("d ro binds=/old/d", "a:/old/d", "stays the host path /old/d"),
        ("d missing ro", "", "does not exist"),
        ("d file", "", "add `:ro`"),
    ] {
        let facts = facts(mounts, cluster);

        let warnings = report::warnings(&facts, &decide(&facts));

        assert!(warnings.iter().any(|it| it.what.contains(expected)), "{mounts}: {warnings:?}");
    }
}

#[test]
fn data_in_a_host_path_that_a_service_may_not_get_is_a_risk() {
    for (mounts, cluster, expected) in [
        ("d", "a:/p/d", "New("),
        ("d binds=/p/d", "a:/p/d", "Present("),
        ("d", "a:/p/d b:/p/d", "RuledOut("),
        ("d", "b:down", "may have data at /p/d: b"),
        ("d on-a", "b:/p/d", "may have data at /p/d: b"),
        ("e binds=/p/d", "a:/p/d", "no longer mounts the host path /p/d"),
    ] {
        let facts = facts(mounts, cluster);

        let risks = format!("{:?}", report::risks(&facts, &decide(&facts)));

        assert!(risks.contains(expected), "{mounts}: {risks}");
    }
}
