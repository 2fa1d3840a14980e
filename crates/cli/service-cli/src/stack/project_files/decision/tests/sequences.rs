//! Random projects, nodes and edits.

use super::*;
use crate::stack::project_files::facts::status;
use crate::stack::project_files::inventory::{location, running_location};

const PATHS: [&str; 3] = ["d", "d/x", "x"];
const CHECKOUTS: [&str; 2] = ["/p", "/old"];

struct Random(u64);

impl Random {
    fn pick<'a>(&mut self, items: &[&'a str]) -> &'a str {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        items[(self.0 >> 33) as usize % items.len()]
    }

    fn cluster(&mut self) -> String {
        let mut words = Vec::new();
        for node in ["a", "b"] {
            for dir in CHECKOUTS {
                let content = match self.pick(&["missing", "empty", "data"]) {
                    "missing" => continue,
                    "empty" => String::new(),
                    _ => format!("={node}"),
                };
                words.extend(PATHS.map(|path| format!("{node}:{dir}/{path}{content}")));
            }
        }
        words.join(" ")
    }
}

fn running(facts: &Facts, (source, decision): &Decided) -> Running {
    match (decision, decision.volume(facts, source)) {
        (Decision::HostPath(path), _) => Running::HostPath(path.clone()),
        (_, Some(name)) => Running::Volume(name),
        (_, None) => Running::Shipped(ProjectArchive::new("s", Digest::of(b""))),
    }
}

fn deploy(facts: &mut Facts, decisions: &[Decided]) {
    let mut bindings = Vec::new();
    for data in data_paths(facts, decisions) {
        let node = data.nodes().first().copied().unwrap_or("a");
        bindings.extend(
            data.users.iter().map(|it| binding(&data.path.to_string_lossy(), node, &it.0.mount.service)),
        );
    }
    let mut services = BTreeMap::<String, RunningService>::new();
    for decided in decisions {
        let mount = &decided.0.mount;
        let service = services.entry(mount.service.clone()).or_default();
        service.record =
            record(facts, decisions, &mount.service).map(|text| text.split(',').map(str::to_owned).collect());
        service.mounts.insert(PathBuf::from(&mount.target), running(facts, decided));
        if mount.is_read_only {
            service.read_only.insert(PathBuf::from(&mount.target));
        }
        if let Decision::Volume(root) = &decided.1
            && *root != mount.source
        {
            service.subpaths.extend(
                rebase(&mount.source, root, Path::new("")).map(|it| (PathBuf::from(&mount.target), it)),
            );
        }
        let volume = decided.1.volume(facts, &decided.0);
        facts.volumes.extend(volume);
    }
    facts.bindings.extend(bindings);
    facts.services = services;
}

/// Asserts that all services see the location of a writer, and that it is on the only node with content.
fn assert_shared(facts: &Facts, decisions: &[Decided], (writer, location): &Decided, history: &str) {
    for source in &facts.sources {
        let own = decisions.iter().rev().filter(|it| it.0.mount.service == source.mount.service);
        let seen: Vec<_> = own.filter_map(|it| location_in(it, &writer.mount.source)).collect();
        assert!(seen.first().is_none_or(|seen| seen == location), "{history}");
    }
    let Decision::HostPath(path) = location else { return };
    let holders: Vec<_> = facts.nodes.iter().filter(|node| status(node, path).has_content).collect();
    for data in data_paths(facts, decisions).iter().filter(|it| it.path == path.as_path() && !it.is_in_use) {
        assert!(
            holders.is_empty() || holders.iter().any(|node| data.nodes().contains(node.node_id.as_str())),
            "{history}"
        );
    }
}

#[test]
fn written_path_keeps_one_location_unless_a_risk_is_reported() {
    let mut checked = 0;
    for seed in 0..300 {
        let mut random = Random(seed);
        let mut history = random.cluster();
        let mut facts = facts("x", &history);
        let (mut mounts, mut locations) = (Vec::new(), BTreeMap::new());
        for step in 0..8 {
            let edit = random.pick(&["add", "add", "rm", "checkout", "deploy"]);
            match edit {
                "add" => {
                    mounts.push(format!("{} {} {step}", random.pick(&PATHS), random.pick(&["rw", "ro"])))
                }
                "rm" => facts.services.clear(),
                "checkout" => facts.names = Names::new("s", Path::new(random.pick(&CHECKOUTS)), &[]),
                _ => {}
            }
            history = format!("{history}\n{edit}: {mounts:?} in {}", facts.names.dir.display());
            facts.sources = mounts.iter().map(|text| source(text, &facts.names).0).collect();
            facts.targets = facts
                .sources
                .iter()
                .map(|it| (it.mount.service.clone(), PathBuf::from(&it.mount.target)))
                .collect();

            let decisions = decide(&facts);

            if !open_risks(&facts, &decisions).is_empty() {
                break;
            }
            for writer in decisions.iter().filter(|it| writes(it)) {
                let old =
                    locations.insert(facts.names.relative(&writer.0.mount.source), running(&facts, writer));
                assert!(old.is_none_or(|old| old == running(&facts, writer)), "{history}");
                assert_shared(&facts, &decisions, writer, &history);
                checked += 1;
            }
            deploy(&mut facts, &decisions);
        }
    }
    assert!(checked > 100, "{checked}");
}

/// Edits a project whose services have one mount each, as names and paths. A service that leaves the file is pruned.
fn edit_project(random: &mut Random, facts: &mut Facts, services: &mut Vec<(u32, &'static str)>, step: u32) {
    match (random.pick(&["add", "widen", "narrow", "rename", "prune"]), services.pop()) {
        ("widen", Some((name, _))) => services.push((name, "d")),
        ("narrow", Some((name, _))) => services.push((name, "d/x")),
        ("rename", Some((_, path))) => services.push((step, path)),
        ("prune", Some(_)) => {}
        (_, last) => services.extend(last.into_iter().chain([(step, random.pick(&PATHS))])),
    }
    if random.pick(&["rm", "keep", "keep"]) == "rm" {
        facts.services.clear();
    }
    facts.sources.clear();
    facts.targets.clear();
    for (name, path) in services.iter() {
        let mut new = source(path, &facts.names).0;
        new.mount.service = format!("s_{name}");
        facts.targets.insert((new.mount.service.clone(), PathBuf::from(&new.mount.target)));
        facts.sources.push(new);
    }
}

#[test]
fn earlier_data_stays_visible_unless_a_risk_is_reported() {
    let mut checked = 0;
    for seed in 0..300 {
        let mut random = Random(seed);
        let mut facts = facts("x", &random.cluster());
        let (mut services, mut written) = (Vec::new(), BTreeSet::<(PathBuf, PathBuf)>::new());
        for step in 0..8 {
            edit_project(&mut random, &mut facts, &mut services, step);

            let decisions = decide(&facts);

            assert_eq!(decisions.len(), facts.sources.len());
            assert!(facts.sources.iter().all(|source| decisions.iter().any(|it| it.0.mount == source.mount)));
            if !open_risks(&facts, &decisions).is_empty() {
                break;
            }
            for decided in &decisions {
                let (dir, now) = (&decided.0.mount.source, location(&facts, decided).unwrap());
                for (path, earlier) in &written {
                    let Some(seen) = rebase(path, dir, &now) else { continue };
                    assert_eq!(seen, *earlier, "seed {seed}, step {step}: {services:?}");
                    checked += 1;
                }
                written.insert((dir.clone(), now));
            }
            deploy(&mut facts, &decisions);
            assert!(decisions.iter().all(|it| running_location(&facts, &it.0) == location(&facts, it)));
        }
    }
    assert!(checked > 100, "{checked}");
}
