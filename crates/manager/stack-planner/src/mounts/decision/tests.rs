use std::collections::{BTreeMap, BTreeSet};

use control::OpenRisk;
use engine_json::{NodePaths, PathStatus, ProjectMount, StackProject, WrittenPath};
use image_reference::{Digest, ProjectArchive};

use self::manager::Manager;
use super::*;
use crate::mounts::facts::{HostBinding, RunningService};
use crate::mounts::host_directories::{data_paths, first_bindings, is_created};
use crate::mounts::names::Names;
use crate::mounts::report;

mod manager;
mod sequences;

/// Parses a path in `/p`, followed by its properties. By default, it is a writable directory of a new service.
fn source(text: &str, names: &Names) -> (Source, Option<Running>) {
    let words: Vec<&str> = text.split(' ').collect();
    let is = |word: &str| words.contains(&word);
    let value = |key: &str| words.iter().find_map(|word| word.strip_prefix(key)).map(PathBuf::from);
    let kinds = [("file", PathKind::File), ("missing", PathKind::Missing), ("socket", PathKind::Other)];
    let uploaded = is("uploaded").then(|| Running::Uploaded(ProjectArchive::new("s", Digest::of(b""))));
    let volume = value("volume=").map(|dir| Running::Volume(names.volume(&dir)));
    let source = Source {
        mount: ProjectMount {
            service: format!("s_{}", if is("db") { "db" } else { text }),
            source: names.dir.join(words[0]),
            target: format!("/t{}", words[0].replace('/', "-")),
            is_read_only: is("ro"),
            is_relative: !is("absolute"),
            home: is("home").then(|| names.dir.clone()),
            has_host_options: is("create"),
            upload: (is("upload") || is("no-upload")).then_some(is("upload")),
            location: "compose.yaml:1:1".into(),
        },
        kind: kinds.into_iter().find(|(word, _)| is(word)).map_or(PathKind::Directory, |(_, kind)| kind),
        digest: Some("local".into()),
        is_single: !is("global"),
        eligible: words.iter().filter_map(|word| word.strip_prefix("on-")).map(str::to_owned).collect(),
    };
    (source, value("binds=").map(Running::HostPath).or(uploaded).or(volume))
}

/// `cluster` has the words `NODE:PATH`, `NODE:PATH=CONTENT` and `NODE:down` for the nodes `a` and `b`, `volume:PATH`,
/// and `bound:PATH` for a binding of the service `db` to `a`.
fn facts(mounts: &str, cluster: &str) -> Facts {
    let names = Names::new("s", Path::new("/p"), &[]);
    let words: BTreeSet<&str> = cluster.split(' ').collect();
    let node = |name: &str| {
        let is = |word: &str| words.contains(format!("{name}:{word}").as_str());
        let status = |path: &str| {
            let prefix = format!("{name}:{path}=");
            let digest = words.iter().find_map(|word| word.strip_prefix(&prefix)).map(str::to_owned);
            let has_content = digest.is_some();
            let kind = if is(path) || has_content { PathKind::Directory } else { PathKind::Missing };
            (path.to_owned(), PathStatus { kind, has_content, digest, ..PathStatus::default() })
        };
        let paths = if is("down") {
            BTreeMap::new()
        } else {
            ["/p/d", "/p/d/x", "/p/x", "/old/d", "/old/d/x", "/old/x"].map(status).into()
        };
        NodePaths { node: name.into(), node_id: name.into(), available: !is("down"), paths }
    };
    let volumes = words.iter().filter_map(|word| word.strip_prefix("volume:"));
    let (mut sources, mut services) = (Vec::new(), BTreeMap::<String, RunningService>::new());
    for (source, running) in mounts.split(" | ").map(|text| source(text, &names)) {
        if let Some(running) = running {
            services
                .entry(source.mount.service.clone())
                .or_default()
                .mounts
                .insert(PathBuf::from(&source.mount.target), running);
        }
        sources.push(source);
    }
    Facts {
        project: StackProject { paths: recorded(mounts, cluster, &names), ..StackProject::default() },
        targets: sources
            .iter()
            .map(|it| (it.mount.service.clone(), PathBuf::from(&it.mount.target)))
            .collect(),
        bindings: words.iter().filter_map(|word| Some(binding(word.strip_prefix("bound:")?, "a"))).collect(),
        sources,
        services,
        nodes: vec![node("a"), node("b")],
        volumes: volumes.map(|dir| names.volume(Path::new(dir))).collect(),
        orphans: BTreeSet::new(),
        mounted_volumes: BTreeMap::new(),
        names,
    }
}

/// Returns the record for the arguments of [`facts`]. Only bindings and volumes have sources.
fn recorded(mounts: &str, cluster: &str, names: &Names) -> Vec<WrittenPath> {
    let mut paths = Vec::new();
    for (kind, path) in cluster.split(' ').filter_map(|word| word.split_once(':')) {
        let location = match kind {
            "volume" => names.volume(Path::new(path)),
            "bound" => path.to_owned(),
            _ => continue,
        };
        let source = path.replace("/old/", "./").replace("/p/", "./");
        paths.push(WrittenPath { service: "s_removed".into(), location, source, ..WrittenPath::default() });
    }
    for (Source { mount, .. }, running) in mounts.split(" | ").map(|text| source(text, names)) {
        let location = match running.filter(|_| !mount.is_read_only) {
            Some(Running::HostPath(path)) => path.display().to_string(),
            Some(Running::Volume(name)) => name,
            Some(Running::Uploaded(_)) | None => continue,
        };
        let known = paths.iter().find(|it| it.location == location).cloned().unwrap_or_default();
        paths.push(WrittenPath { service: mount.service, target: mount.target, location, ..known });
    }
    paths
}

fn binding(path: &str, node: &str) -> HostBinding {
    HostBinding { name: path.into(), node_id: node.into() }
}

fn open_risks(facts: &Facts, decisions: &[Decided]) -> Vec<OpenRisk> {
    let (specs, files) = manager::plan(facts, decisions);
    Manager::of(facts).deploy(&specs, &files)
}

fn check(cases: &[(&str, &str, &str)]) {
    for (mounts, cluster, expected) in cases {
        let facts = facts(mounts, cluster);
        let texts = decide(&facts).into_iter().map(|(_, decision)| match decision {
            Decision::HostPath(path) => format!("host {}", path.display()),
            Decision::FileVolume => "file volume".to_owned(),
            Decision::Uploaded => "uploaded".to_owned(),
            Decision::Volume(root) => format!("volume {}", root.display()),
        });
        assert_eq!(texts.collect::<Vec<_>>().join(" | "), *expected, "{mounts} with {cluster}");
    }
}

#[test]
fn new_mount_depends_on_its_kind_and_on_the_nodes() {
    check(&[
        ("d file", "", "uploaded"),
        ("d ro", "a:/p/d", "uploaded"),
        ("d ro", "a:/p/d b:/p/d", "host /p/d"),
        ("d ro on-a", "a:/p/d", "host /p/d"),
        ("d", "", "volume /p/d"),
        ("d missing ro", "", "uploaded"),
        ("d ro", "a:/p/d b:down", "uploaded"),
        ("d file upload", "", "file volume"),
        ("d file", "b:/p/d=rows", "host /p/d"),
        ("d file", "b:/p/d=local", "uploaded"),
        ("d file volume=/p/d", "volume:/p/d", "uploaded"),
        ("d ro volume=/p/d", "volume:/p/d", "uploaded"),
        ("d missing create", "", "host /p/d"),
        ("d", "b:/p/d", "host /p/d"),
        ("d missing ro", "b:/p/d", "host /p/d"),
        ("d socket", "b:/p/d", "host /p/d"),
        ("d home missing", "", "volume /p/d"),
        ("d home ro", "a:/p/d", "host /p/d"),
        ("d home create", "", "host /p/d"),
        ("d absolute ro", "", "uploaded"),
        ("d absolute ro", "a:/p/d", "host /p/d"),
        ("d absolute missing", "", "host /p/d"),
    ]);
}

#[test]
fn paths_in_a_writable_directory_share_it() {
    check(&[
        ("d/x file | d ro | d", "", "volume /p/d | volume /p/d | volume /p/d"),
        ("d ro | d/x", "", "uploaded | volume /p/d/x"),
        ("d | dx ro", "", "volume /p/d | uploaded"),
        ("d on-a | d", "b:/p/d", "host /p/d | host /p/d"),
        ("d | d binds=/old/d | d/x ro", "a:/old/d", "host /old/d | host /old/d | host /old/d/x"),
        ("d | d ro uploaded", "", "volume /p/d | volume /p/d"),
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
fn path_with_the_same_end_is_another_source() {
    check(&[
        ("d/x db | x db", "a:/p/d/x a:/p/x bound:/p/d/x bound:/p/x", "host /p/d/x | host /p/x"),
        ("d/x db | x db", "a:/old/d/x a:/old/x bound:/old/d/x bound:/old/x", "host /old/d/x | host /old/x"),
        ("d/x db binds=/p/d/x | x db", "a:/p/d/x a:/p/x bound:/p/d/x", "host /p/d/x | host /p/x"),
        ("x binds=/p/d/x", "a:/p/d/x a:/p/x", "host /p/x"),
    ]);
}

#[test]
fn path_is_bound_to_the_only_node_with_content() {
    for (mounts, cluster, count, node) in [
        ("d", "a:/p/d b:/p/d=rows", 1, Some("b")),
        ("d", "b:/p/d", 1, Some("b")),
        ("d file", "b:/p/d=rows", 1, Some("b")),
        ("d file", "a:/p/d b:/p/d", 1, None),
        ("d", "a:/p/d=same b:/p/d=same", 1, None),
        ("d file global", "a:/p/d=1 b:/p/d=2", 0, None),
    ] {
        let facts = facts(mounts, cluster);
        let decisions = decide(&facts);

        let data = data_paths(&facts, &decisions);

        assert_eq!(
            (data.len(), first_bindings(&data).get("/p/d").map(String::as_str)),
            (count, node),
            "{mounts}"
        );
        assert!(open_risks(&facts, &decisions).is_empty(), "{mounts} with {cluster}");
    }
}

#[test]
fn earlier_decision_stays() {
    check(&[
        ("d binds=/old/d", "a:/old/d a:/p/d b:/p/d", "host /old/d"),
        ("d binds=/old/d", "a:down", "host /old/d"),
        ("d ro binds=/old/d", "a:/old/d", "host /old/d"),
        ("d ro uploaded", "a:/p/d b:/p/d volume:/p/d", "uploaded"),
        ("d | d/x ro uploaded", "", "volume /p/d | uploaded"),
        ("d missing uploaded", "", "uploaded"),
        ("d", "volume:/p/d a:/p/d b:/p/d", "volume /p/d"),
        ("d | d/x", "volume:/p/d/x", "volume /p/d | volume /p/d/x"),
        ("d/x", "volume:/p/d", "volume /p/d"),
        ("d/x ro missing volume=/p/d", "", "volume /p/d"),
    ]);
}

#[test]
fn host_path_changes_if_it_has_no_data_or_the_file_says_so() {
    check(&[
        ("d file binds=/p/d", "", "uploaded"),
        ("d ro binds=/old/d", "a:/old/d a:/p/d b:/p/d", "host /p/d"),
        ("d absolute binds=/old/d", "a:/old/d", "host /p/d"),
        ("e binds=/p/d", "a:/p/d", "volume /p/e"),
        ("d upload binds=/p/d", "a:/p/d b:/p/d", "volume /p/d"),
        ("d ro upload volume=/p/d", "volume:/p/d", "uploaded"),
        ("d no-upload | d ro", "volume:/p/d", "host /p/d | host /p/d"),
    ]);
}

#[test]
fn data_that_a_service_does_not_get_is_reported() {
    for (mounts, cluster, expected) in [
        ("d global", "a:/p/d", "is missing on b"),
        ("d | d/x missing", "a:/p/d bound:/p/d/x", "is missing on a,"),
        ("d ro binds=/old/d", "a:/old/d", "stays the host path /old/d"),
        ("d binds=/old/d", "a:/old/d a:/p/d", "do not arrive: add `:ro` if"),
        ("d missing ro", "", "does not exist"),
        ("d file", "", "add `:ro`"),
    ] {
        let warnings = warnings(&facts(mounts, cluster));

        assert!(warnings.iter().any(|it| it.contains(expected)), "{mounts}: {warnings:?}");
    }
}

fn warnings(facts: &Facts) -> Vec<String> {
    let decisions = decide(facts);
    report::warnings(facts, &decisions, &data_paths(facts, &decisions))
        .into_iter()
        .map(|it| it.text)
        .collect()
}

#[test]
fn path_that_the_bound_node_has_or_creates_is_not_reported() {
    for mounts in ["d", "d | d/x missing", "d | d/x missing ro"] {
        assert_eq!(warnings(&facts(mounts, "a:/p/d")), Vec::<String>::new(), "{mounts}");
    }
}

#[test]
fn only_a_new_path_in_a_written_host_path_is_created() {
    for (mounts, cluster, expected) in [
        ("d | d/x missing", "a:/p/d", true),
        ("d | d/x missing", "a:/p/d b:/p/d/x", false),
        ("d | d/x missing", "a:/p/d b:down", false),
        ("d | d/x missing", "a:/p/d bound:/p/d/x", false),
        ("d | d/x", "a:/p/d", false),
        ("d ro | d/x missing no-upload", "a:/p/d b:/p/d", false),
    ] {
        let facts = facts(mounts, cluster);

        let found = is_created(&facts, &decide(&facts), &facts.sources[1], Path::new("/p/d/x"));

        assert_eq!(found, expected, "{mounts}: {cluster}");
    }
}

#[test]
fn data_in_a_host_path_that_a_service_may_not_get_is_a_risk() {
    for (mounts, cluster, expected) in [
        ("d", "a:/p/d", ""),
        ("d binds=/p/d", "a:/p/d", "is_new: false"),
        ("d", "a:/p/d b:/p/d", ""),
        ("d", "b:down", "may have data at /p/d: b"),
        ("d on-a", "b:/p/d=rows", "may have data at /p/d: b"),
        ("d", "a:/p/d=1 b:/p/d=2", "may have at /p/d: a, b"),
        ("d", "a:/p/d b:down", "may have at /p/d: b"),
        ("d db", "a:/p/d b:/p/d=1 bound:/p/d", "on which it is empty"),
        ("d db | x db", "a:/p/d=1 b:/p/x=1", "on different nodes"),
        ("d upload | d no-upload", "", "does not get what"),
        ("e volume=/p/d", "volume:/p/d", "has written to the volume s_d-"),
        ("d", "volume:/p/d/x", "mount ./d/x without"),
        ("x", "a:/old/d bound:/old/d", "has written to the host path /old/d"),
        ("/shared missing", "", "is not a host path"),
        ("e binds=/p/d", "a:/p/d=rows", "has written to the host path /p/d"),
    ] {
        assert_risk(&facts(mounts, cluster), expected, mounts);
    }
}

#[test]
fn unbound_written_file_is_a_risk() {
    for (mounts, count) in [("d file", 1), ("d file ro", 0), ("d file on-a", 0)] {
        let facts = facts(mounts, "a:/p/d=same b:/p/d=same");

        assert_eq!(open_risks(&facts, &decide(&facts)).len(), count, "{mounts}");
    }
}

#[test]
fn inner_written_path_is_a_risk_until_it_is_mounted() {
    let mut facts = facts("d ro db | d/x", "");
    assert!(format!("{:?}", open_risks(&facts, &decide(&facts))).contains("`./d/x:/td/x:ro`"));

    let mut inner = source("d/x ro db", &facts.names).0;
    inner.mount.target = "/td/x".into();
    facts.sources.push(inner);
    facts.targets.insert(("s_db".into(), "/td/x".into()));

    assert!(open_risks(&facts, &decide(&facts)).is_empty());
}

#[test]
fn reader_gets_the_volume_of_a_writer_that_is_not_in_the_files() {
    let mut facts = facts("d db volume=/p/d | d ro", "volume:/p/d");
    let writer = facts.sources.remove(0);
    facts.orphans.insert(writer.mount.service);

    assert_eq!(decide(&facts)[0].1, Decision::Volume("/p/d".into()));
}

/// An empty text expects no risk.
fn assert_risk(facts: &Facts, expected: &str, case: &str) {
    let found = open_risks(facts, &decide(facts));
    assert_eq!(found.is_empty(), expected.is_empty(), "{case}: {found:?}");
    assert!(format!("{found:?}").contains(expected), "{case}: {found:?}");
}

#[test]
fn mount_without_all_data_of_its_path_is_a_risk() {
    for (mounts, cluster, expected) in [
        ("d | d/x ro | x file", "", ""),
        ("d | d/x ro", "volume:/p/d", ""),
        ("d/x", "volume:/p/d", "has written to the volume"),
        ("d/x | d/y ro", "volume:/p/d", "./d/y is uploaded"),
        ("d | d/x ro uploaded", "", "./d/x is uploaded"),
        ("d | d/x ro uploaded upload", "", ""),
        ("d on-a | d on-b", "", "constraints exclude"),
        ("d on-a | d ro on-b", "a:/p/d b:/p/d", "constraints exclude"),
        ("d on-a | d on-a on-b | x on-b", "", ""),
    ] {
        assert_risk(&facts(mounts, cluster), expected, mounts);
    }
}

#[test]
fn writer_that_is_not_in_the_files_is_checked() {
    let bound = "a:/p/d=rows b:/p/d bound:/p/d";
    for (mounts, cluster, expected) in [
        ("d db binds=/p/d | d ro", bound, ""),
        ("d db binds=/p/d | d ro global", bound, "only its tasks on one node"),
        ("d db binds=/p/d | d ro on-b", bound, "constraints exclude"),
        ("x db binds=/old/d | d", "a:/old/d=rows", ""),
    ] {
        let mut facts = facts(mounts, cluster);
        let writer = facts.sources.remove(0).mount.service;
        facts.services.get_mut(&writer).unwrap().is_single = true;
        facts.orphans.insert(writer);

        assert_risk(&facts, expected, mounts);
    }
}

#[test]
fn stack_without_sources_keeps_data_only_with_a_writable_mount() {
    for (path, mode, count) in [("/old", "d", 0), ("/old", "d ro", 1), ("/new", "d", 1)] {
        let facts = facts(mode, "a:/old/d bound:/old/d");
        let spec = manager::spec("s_new", &[manager::mount(&facts.sources[0].mount, Some(path.into()))]);

        assert_eq!(Manager::of(&facts).deploy(&[spec], &Default::default()).len(), count, "{path} {mode}");
    }
}

#[test]
fn reader_of_a_path_that_another_stack_has_bound_gets_its_data_or_a_risk() {
    for (mounts, cluster, expected) in [
        ("d ro", "a:/p/d=rows", "another stack writes"),
        ("d/x ro", "a:/p/d=rows", "another stack writes"),
        ("d ro", "a:/p/d=rows b:/p/d", "another stack writes"),
        ("d ro on-a", "a:/p/d=rows", ""),
        ("d ro upload", "a:/p/d=rows", ""),
        ("x ro", "a:/p/d=rows", ""),
    ] {
        let mut facts = facts(mounts, cluster);
        facts.bindings.push(binding("/p/d", "a"));

        assert_risk(&facts, expected, mounts);
    }
}
