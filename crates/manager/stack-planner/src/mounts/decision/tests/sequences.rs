//! Sequences of deployments, through the decisions of the client and of managers.

use control::RiskFacts;
use engine_json::ServiceSpec;

use super::manager::{mount, parsed, spec};
use super::*;
use crate::mounts::facts::running_service;

const PATHS: [&str; 3] = ["d", "d/x", "x"];
const CHECKOUTS: [&str; 2] = ["/p", "/old"];

/// A stack whose services have one mount each, and write a file in each of its directories.
struct Model {
    manager: Manager,
    /// The mounts of the compose file, by service.
    file: BTreeMap<String, String>,
    checkout: String,
    /// The words of [`facts`] for the paths of the nodes.
    nodes: BTreeSet<String>,
    /// The location of the latest data in each directory of the project.
    data: BTreeMap<&'static str, PathBuf>,
    history: Vec<String>,
    /// The number of mounts that have started with earlier data.
    checked: usize,
}

impl Model {
    fn new() -> Self {
        Self {
            manager: Manager::of(&facts("x", "")),
            file: BTreeMap::new(),
            checkout: CHECKOUTS[0].into(),
            nodes: BTreeSet::new(),
            data: BTreeMap::new(),
            history: Vec::new(),
            checked: 0,
        }
    }

    /// Runs comma-separated steps, accepts their risks, and returns those of the last one.
    fn run(&mut self, steps: &str) -> Vec<OpenRisk> {
        let mut risks = Vec::new();
        for step in steps.split(", ") {
            self.history.push(step.to_owned());
            let (before, recorded) = (self.manager.services.clone(), self.manager.paths());
            risks = self.step(step);
            for spec in self.manager.services.clone().values() {
                if before.get(&spec.name).map(directories) != Some(directories(spec)) {
                    self.start(spec, &recorded, &risks);
                }
            }
            self.write_files(&risks);
        }
        risks
    }

    fn step(&mut self, step: &str) -> Vec<OpenRisk> {
        let (verb, rest) = step.split_once(' ').unwrap_or((step, ""));
        let mut written = Vec::new();
        match verb {
            "cd" => self.checkout = rest.into(),
            "clone" => self.clone_to_nodes(),
            "drop" => _ = self.file.remove(rest),
            "rm" => self.manager.services.clone().keys().for_each(|name| self.manager.remove(name)),
            "rollback" => written.extend(self.manager.previous.get(rest).cloned()),
            "docker" => {
                self.clone_to_nodes();
                let mounts = self.facts().sources.into_iter().map(|it| it.mount);
                written.extend(mounts.map(|it| spec(&it.service, &[mount(&it, Some(it.source.clone()))])));
            }
            "deploy" => {
                let mut facts = self.facts();
                if rest == "--prune" {
                    std::mem::take(&mut facts.orphans).iter().for_each(|name| self.manager.remove(name));
                }
                let (specs, files) = manager::plan(&facts, &decide(&facts));
                return self.manager.deploy(&specs, &files);
            }
            service => _ = self.file.insert(service.into(), rest.into()),
        }
        written.iter().flat_map(|spec| self.manager.write(spec, &RiskFacts::default())).collect()
    }

    fn clone_to_nodes(&mut self) {
        for node in ["a", "b"] {
            self.nodes.extend(PATHS.map(|path| format!("{node}:{}/{path}", self.checkout)));
        }
    }

    fn facts(&self) -> Facts {
        let mut facts = facts("x", &Vec::from_iter(self.nodes.clone()).join(" "));
        facts.names = Names::new("s", Path::new(&self.checkout), &[]);
        facts.sources.clear();
        for (service, text) in &self.file {
            let mut source = source(text, &facts.names).0;
            source.mount.service.clone_from(service);
            source.mount.target = if text.contains("moved") { "/u" } else { "/t" }.into();
            facts.sources.push(source);
        }
        facts.targets = facts
            .sources
            .iter()
            .map(|it| (it.mount.service.clone(), it.mount.target.clone().into()))
            .collect();
        facts.services =
            self.manager.services.iter().map(|(name, it)| (name.clone(), running_service(it))).collect();
        facts.orphans = facts.services.keys().filter(|it| !self.file.contains_key(*it)).cloned().collect();
        facts.volumes.clone_from(&self.manager.volumes);
        facts.project.paths = self.manager.paths();
        facts
    }

    /// Asserts that a new mount has the data of its directories.
    fn start(&mut self, spec: &ServiceSpec, recorded: &[WrittenPath], risks: &[OpenRisk]) {
        let is_deployed = self.history.last().is_some_and(|step| step.starts_with("deploy"));
        let has_sources = spec.labels.contains_key(label::PROJECT_PATHS.name);
        for (directory, location) in directories(spec) {
            let Some(data) = self.data.get(directory).filter(|_| risks.is_empty()) else { continue };
            // docker sends absolute paths, whose sources managers know only from an earlier write of the service.
            let is_known = is_deployed
                || recorded.iter().any(|it| {
                    let is_own = it.service == spec.name && !it.is_abandoned;
                    data.starts_with(&it.location) && !it.source.is_empty() && (has_sources || is_own)
                });
            if is_known {
                assert_eq!(location.as_ref(), Some(data), "{} after: {}", spec.name, self.history.join(", "));
                self.checked += 1;
            }
        }
    }

    fn write_files(&mut self, risks: &[OpenRisk]) {
        let is_deployed = self.history.last().is_some_and(|step| step.starts_with("deploy"));
        let recorded = self.manager.paths();
        // Data is given up with a risk, or when docker unmounts a path of its own, as in Swarm.
        self.data.retain(|_, data| {
            let mut around = recorded.iter().filter(|it| data.starts_with(&it.location)).peekable();
            around.peek().is_none()
                || around
                    .any(|it| !it.is_abandoned || risks.is_empty() && (is_deployed || !it.source.is_empty()))
        });
        let mut written = BTreeMap::<&'static str, BTreeSet<PathBuf>>::new();
        for spec in self.manager.services.values() {
            let Some(path) = parsed(spec).written_paths().next() else { continue };
            self.manager.volumes.extend(path.volume().map(str::to_owned));
            for (directory, location) in directories(spec) {
                written.entry(directory).or_default().extend(location);
            }
        }
        for (directory, mut locations) in written {
            let paths = locations.iter().flat_map(|it| it.ancestors()).filter(|it| it.is_absolute());
            self.nodes.extend(paths.map(|it| format!("a:{}=rows", it.display())));
            // With two locations, which a risk has named, neither has all data.
            self.data.remove(directory);
            if locations.len() == 1 {
                self.data.extend(locations.pop_first().map(|it| (directory, it)));
            }
        }
    }
}

/// Returns the directories of the project that a service mounts, with their locations.
fn directories(spec: &ServiceSpec) -> Vec<(&'static str, Option<PathBuf>)> {
    let spec = parsed(spec);
    let mount = spec.path_mounts().next().expect("it has a mount");
    let path = mount.source.unwrap_or(&mount.mount.source);
    let source =
        ["./", "/p/", "/old/"].iter().find_map(|it| path.strip_prefix(it)).expect("it is in the project");
    let inside = PATHS.into_iter().filter(|it| Path::new(it).starts_with(source));
    let locate = |it: &str| rebase(Path::new(it), Path::new(source), Path::new(mount.location.as_ref()?));
    inside.map(|it| (it, locate(it))).collect()
}

struct Random(u64);

impl Random {
    fn pick<'a>(&mut self, items: &[&'a str]) -> &'a str {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        items[(self.0 >> 33) as usize % items.len()]
    }

    fn steps(&mut self) -> String {
        let service = self.pick(&["a", "b", "c"]);
        let edit =
            match self.pick(&["mount", "mount", "mount", "mount", "drop", "cd", "clone", "rm", "rollback"]) {
                "mount" => format!(
                    "{service} {} {}",
                    self.pick(&PATHS),
                    self.pick(&["rw", "rw", "ro", "ro", "moved", "upload"])
                ),
                "cd" => format!("cd {}", self.pick(&CHECKOUTS)),
                verb @ ("drop" | "rollback") => format!("{verb} {service}"),
                verb => verb.to_owned(),
            };
        match self.pick(&["deploy", "deploy", "deploy --prune", "docker", "", ""]) {
            "" => edit,
            command => format!("{edit}, {command}"),
        }
    }
}

#[test]
fn mount_starts_with_the_data_of_its_path_unless_a_risk_is_named() {
    let mut checked = 0;
    for seed in 0..100 {
        let (mut random, mut model) = (Random(seed), Model::new());
        for _ in 0..12 {
            model.run(&random.steps());
        }
        checked += model.checked;
    }
    assert!(checked > 40, "{checked}");
}

#[test]
fn path_of_a_removed_stack_is_found_from_another_checkout() {
    for steps in ["docker, rm", "docker, rm, drop a, b d", "clone, deploy, rm, drop a, b d moved"] {
        let mut model = Model::new();

        let risks = model.run(&format!("cd /old, a d, {steps}, cd /p, deploy"));

        assert_eq!((risks, &model.data["d"]), (Vec::new(), &PathBuf::from("/old/d")), "{steps}");
    }
}

#[test]
fn abandoned_data_is_reported_once() {
    for steps in ["deploy, a x", "deploy, rm, a x", "deploy, drop a, b x", "docker, rm, cd /old, a x"] {
        let mut model = Model::new();

        assert_eq!(model.run(&format!("a d, {steps}, deploy --prune")).len(), 1, "{steps}");
        assert_eq!(model.run("c x, deploy"), [], "{steps}");
        assert_eq!(model.run("rm, deploy"), [], "{steps}");
    }
}

#[test]
fn data_of_a_pruned_service_is_reported_with_the_other_abandoned_data() {
    let mut model = Model::new();

    assert_eq!(model.run("a d, b x, deploy, a d ro, drop b, deploy --prune").len(), 2);
}
