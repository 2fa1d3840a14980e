//! The pure decisions of a manager, on a state without tasks.

use std::sync::Arc;

use control::{OpenRisk, RiskFacts};
use engine_json::{Risk, ServiceSpec};
use model::StackRecord;
use serde_json::{Value, json};
use store::{Change, Key, Object, View};
use testkit::notation;

use super::*;
use crate::mounts::{ProjectFiles, risk_facts};

pub(super) struct Manager {
    pub services: BTreeMap<String, ServiceSpec>,
    pub previous: BTreeMap<String, ServiceSpec>,
    record: StackRecord,
    /// The volumes with files.
    pub volumes: BTreeSet<String>,
    /// The host paths that are bound to the node `a`.
    bound: Vec<String>,
}

/// Returns the mount of a location, or of uploaded files.
pub(super) fn mount(own: &ProjectMount, location: Option<PathBuf>) -> Value {
    let mut mount = match location.as_deref().and_then(Path::to_str) {
        None => json!({"Type": "image", "Source": ProjectArchive::new("s", Digest::of(b"")).to_string()}),
        Some(path) if path.starts_with('/') => json!({"Type": "bind", "Source": path}),
        Some(path) => {
            let (name, subpath) = path.split_once('/').unwrap_or((path, ""));
            let labels = BTreeMap::from([(label::PROJECT_SOURCE.name, model::EMPTY_PROJECT_SOURCE)]);
            json!({"Type": "volume", "Source": name, "VolumeOptions": {"Subpath": subpath, "Labels": labels}})
        }
    };
    mount["Target"] = own.target.clone().into();
    mount["ReadOnly"] = (own.is_read_only || location.is_none()).into();
    mount
}

pub(super) fn spec(name: &str, mounts: &[Value]) -> ServiceSpec {
    let task = json!({"ContainerSpec": {"Image": "app", "Mounts": mounts}});
    let labels = BTreeMap::from([(model::STACK_LABEL, "s")]);
    serde_json::from_value(json!({"Name": name, "Labels": labels, "TaskTemplate": task}))
        .expect("it is a spec")
}

/// Returns the specs of a deployment, and the facts for their risks.
pub(super) fn plan(facts: &Facts, decisions: &[Decided]) -> (Vec<ServiceSpec>, ProjectFiles) {
    let mut mounts = BTreeMap::<&str, Vec<Value>>::new();
    for it in decisions {
        mounts.entry(&it.0.mount.service).or_default().push(mount(&it.0.mount, location(facts, it)));
    }
    let mut specs: Vec<_> = mounts.iter().map(|(name, mounts)| spec(name, mounts)).collect();
    specs.iter_mut().for_each(|spec| record::add_label(spec, facts, decisions));
    let all = orphans::with_writers(facts, decisions);
    let risk_facts = risk_facts::collect(facts, &all, &data_paths(facts, &all));
    (specs, ProjectFiles { risk_facts, ..ProjectFiles::default() })
}

pub(super) fn parsed(spec: &ServiceSpec) -> model::ServiceSpec {
    spec.clone().try_into().expect("the spec is valid")
}

impl Manager {
    /// Returns a manager with the state that a client has read.
    pub(super) fn of(facts: &Facts) -> Self {
        let mut record = StackRecord::new("s");
        let mut mounts = BTreeMap::<String, Vec<Value>>::new();
        for WrittenPath { service, target, location, source: name, is_abandoned } in
            facts.project.paths.clone()
        {
            if facts.services.get(&service).is_some_and(|it| it.mounts.contains_key(Path::new(&target))) {
                let own = ProjectMount { target: target.clone(), ..source("d", &facts.names).0.mount };
                mounts.entry(service.clone()).or_default().push(mount(&own, Some(location.clone().into())));
            }
            record.paths.push(model::WrittenPath { service, target, location, source: name, is_abandoned });
        }
        Self {
            services: mounts.iter().map(|(name, mounts)| (name.clone(), spec(name, mounts))).collect(),
            previous: BTreeMap::new(),
            record,
            volumes: facts.volumes.clone(),
            bound: facts.bindings.iter().map(|copy| copy.name.clone()).collect(),
        }
    }

    pub(super) fn paths(&self) -> Vec<WrittenPath> {
        control::stack_record(&self.view(), "s").paths.into_iter().map(Into::into).collect()
    }

    /// Writes the services of a deployment, and returns the risks and notes for their data.
    pub(super) fn deploy(&mut self, specs: &[ServiceSpec], files: &ProjectFiles) -> Vec<OpenRisk> {
        let mut facts =
            RiskFacts { deployment: Some(Arc::new(files.deployment(specs.iter()))), ..RiskFacts::default() };
        let mut risks = Vec::new();
        for spec in specs {
            let report = control::deployment_report(&self.view(), &parsed(spec), &facts);
            risks.extend(self.write(spec, &facts));
            facts.abandoned.extend(report.abandoned);
        }
        self.store(control::abandon_paths(&self.view(), "s", &facts.abandoned));
        risks
    }

    pub(super) fn write(&mut self, spec: &ServiceSpec, facts: &RiskFacts) -> Vec<OpenRisk> {
        let view = self.view();
        let mut risks = control::risks(&view, &parsed(spec), facts);
        risks.extend(control::notes(&view, &parsed(spec), facts));
        risks.retain(|it| matches!(it.finding.risk, Risk::AbandonedData | Risk::MissingDirectory));
        self.store(control::record_paths(&view, &[Change::Put(self.service(spec).into())]));
        let old = self.services.insert(spec.name.clone(), spec.clone());
        self.previous.extend(old.filter(|old| old != spec).map(|old| (spec.name.clone(), old)));
        risks
    }

    pub(super) fn remove(&mut self, name: &str) {
        let service = self.service(&self.services[name]);
        let change = Change::Delete(Key::Service(service.id), service.meta.version);
        self.store(control::record_paths(&self.view(), &[change]));
        self.services.remove(name);
        self.previous.remove(name);
    }

    fn store(&mut self, changes: impl IntoIterator<Item = Change>) {
        for change in changes {
            if let Change::Put(Object::StackRecord(record)) = change {
                self.record = StackRecord::clone(&record);
            }
        }
    }

    fn service(&self, spec: &ServiceSpec) -> model::Service {
        let mut service = notation::service(&format!("s{}", &Digest::of(spec.name.as_bytes()).hex()[..8]));
        service.spec = parsed(spec);
        service.revisions.previous = self
            .previous
            .get(&spec.name)
            .map(|old| model::RevisionRef::new(parsed(old), model::SpecVersion(1)));
        service
    }

    fn view(&self) -> View {
        let mut words = vec!["cluster | node b | node a".to_owned()];
        words.extend(self.volumes.iter().map(|name| format!("volume={name}")));
        words.extend(self.bound.iter().map(|path| format!("| bound {path} a:?=s_db.1")));
        let mut view = notation::parse(&words.join(" "));
        view.apply_unchecked(&Change::Put(self.record.clone().into()));
        for spec in self.services.values() {
            view.apply_unchecked(&Change::Put(self.service(spec).into()));
        }
        view
    }
}
