//! What a user believes: the good version, the number of replicas, and the written data.
//!
//! If a prediction needs a special rule of Drover, that rule is the defect. Keep this file under 300 lines.

use std::collections::BTreeSet;
use std::time::Duration;

use super::adopted_files::{self, AdoptedFiles};
use super::checkout::Checkout;
use super::project::{Project, Storage, Variables, Version};
use super::step::{Defect, Edit, Fault, Outage, Recovery, ServerChange, Step};
use super::violation::Violation;
use super::visitors::{Item, ReplicaState, Store, Visit, longest_gap};

/// The longest gap that counts as the stop and start of one replica, on a busy machine.
const GAP_MAX: Duration = Duration::from_secs(20);

#[derive(Debug, Clone)]
pub struct Model {
    pub project: Project,
    pub version: Version,
    pub replicas: usize,
    /// Set until the next deployment. No orchestrator builds the same image again without the cache.
    has_lost_build_cache: bool,
    pub checkout: Checkout,
    pub adopted: AdoptedFiles,
    /// The pages that may stay in a writable directory once the project lacks them.
    possible_data: BTreeSet<u32>,
    /// Set while the checkout of the last failed release has not been replaced by new code. Not all is well then.
    pub is_rolled_back: bool,
    /// The version before the latest release, if that has changed the code.
    previous: Option<Version>,
    edit_count: u32,
    acknowledged: BTreeSet<Item>,
    /// The items that a restore has deleted.
    deleted: BTreeSet<Item>,
    backup: Option<Backup>,
}

/// The items from before and after a backup. It may or may not have those that were written meanwhile.
#[derive(Debug, Clone)]
struct Backup {
    version: Version,
    earlier: BTreeSet<Item>,
    later: BTreeSet<Item>,
}

impl Model {
    pub fn new(project: Project) -> Self {
        let version = project.first_version();
        Self {
            project,
            version,
            replicas: 1,
            has_lost_build_cache: false,
            checkout: version.origin,
            adopted: AdoptedFiles::new(&project),
            possible_data: adopted_files::pages(&project),
            is_rolled_back: false,
            previous: None,
            edit_count: 0,
            acknowledged: BTreeSet::new(),
            deleted: BTreeSet::new(),
            backup: None,
        }
    }

    /// Returns the state after a step, or `None` if it has nothing to act on.
    pub fn after(&self, step: Step) -> Option<Self> {
        let mut next = self.clone();
        for edit in step.edits() {
            next.edit(*edit)?;
        }
        match step {
            Step::DeployAfterMistake(it, edits) if !it.can_show(&next.project, edits) => return None,
            Step::Outage(Outage::LateDisk, it) if self.project.storage(it)? != Storage::HostPath => {
                return None;
            }
            Step::Repair(incident) if !incident.can_show(self) => return None,
            Step::FirstDeployment
            | Step::Deploy(_)
            | Step::DeployAfterMistake(..)
            | Step::InterruptDeployment
            | Step::RenameDatabaseWithoutPrune => next.deploy(self),
            Step::DisturbedRelease(_) => {
                next.deploy(self);
                next.scale(step);
            }
            Step::BadRelease(defect, recovery, fault) => {
                if fault == Some(Fault::HotfixMeanwhile) && recovery != Recovery::Hotfix {
                    return None;
                }
                next.scale(step);
                // The defect has to show with either number of replicas.
                next.with_defect(defect)?;
                next.edit_count = self.with_defect(defect)?.version.code;
                if recovery == Recovery::Hotfix {
                    next.deploy(self);
                }
                next.previous = None;
                next.is_rolled_back |= recovery != Recovery::Hotfix;
            }
            Step::DeployFrom(location, _) => {
                next.edit_count += 1;
                next.checkout = self.checkout.change(location, next.edit_count);
                next.deploy(self);
            }
            Step::Scale(..) => next.scale(step),
            Step::RollBack => next.version = next.previous.take()?,
            Step::RemoveAndDeploy => {
                // As after `docker compose down`, new containers get new anonymous volumes.
                next.acknowledged.retain(|item| item.store != Store::Keys);
                next.replicas = 1;
                next.deploy(self);
            }
            Step::BackUp => {
                Store::all_of(&self.project).into_iter().find(|store| self.project.is_saved(*store))?;
                let earlier = self.acknowledged.clone();
                next.backup = Some(Backup { version: self.version, earlier, later: BTreeSet::new() });
            }
            Step::Restore => {
                let backup = self.backup.as_ref()?;
                // Nobody relies on whether a backup includes the cache.
                let is_untouched = |store| store == Store::Uploads && !self.project.is_saved(store);
                next.acknowledged.retain(|item| backup.earlier.contains(item) || is_untouched(item.store));
                next.deleted.extend(backup.later.iter().filter(|item| self.project.is_saved(item.store)));
                next.replace_pages(backup.version);
            }
            Step::ChangeServer(ServerChange::Add) | Step::Repair(_) | Step::DeployDevelopmentValues => {}
            // A cache starts empty on another server.
            Step::ChangeServer(_) | Step::Outage(..) => {
                next.acknowledged.retain(|item| item.store != Store::Keys)
            }
            Step::LoseAllServers => {
                next.acknowledged.retain(|item| item.store != Store::Keys);
                next.has_lost_build_cache = self.project.is_built;
            }
        }
        next.replace_pages(self.version);
        next.adopted = self.adopted.after(step, &next);
        Some(next)
    }

    /// Without Git, no orchestrator knows whether another copy of a project has deleted a file, or lacks it as data.
    fn replace_pages(&mut self, former: Version) {
        if !self.project.has_git && former.delivered_from != self.version.delivered_from {
            self.possible_data.extend(former.pages().difference(&self.version.pages()));
        }
    }

    /// Returns the state that a bad release asks for, or `None` if the project cannot have or show that defect.
    pub fn with_defect(&self, defect: Defect) -> Option<Self> {
        let mut bad = self.clone();
        // The hotfix has the next number.
        bad.version = Version { code: self.edit_count + 2, defect: Some(defect), ..self.version };
        defect.can_show(&self.project, self.replicas).then_some(bad)
    }

    /// Returns `true` if a bad version may have converted the files of the web service. No orchestrator knows whether the
    /// earlier one can still read them, so that added replicas have to serve only after the recovery.
    pub fn may_have_converted_files(&self) -> bool {
        let has_started = self.version.defect.is_some_and(|defect| !defect.prevents_start());
        has_started && self.project.web_has_files()
    }

    fn edit(&mut self, edit: Edit) -> Option<()> {
        self.edit_count += 1;
        let (project, version, content) = (&mut self.project, &mut self.version, self.edit_count);
        match edit {
            Edit::Code => version.code = content,
            Edit::Configuration => version.configuration = content,
            Edit::Secret => version.secret = content,
            Edit::Variable => version.variable = content,
            Edit::ImportVariables if project.variables != Variables::EnvFile => return None,
            Edit::ImportVariables => project.variables = Variables::Cluster,
            Edit::AddPage => version.next_page += 1,
            Edit::DeletePage => version.first_page = version.pages().first()? + 1,
            Edit::DatabaseSetting => version.database_setting = project.database.map(|_| content)?,
            Edit::CacheSetting => version.cache_setting = project.has_cache.then_some(content)?,
            Edit::AddOrRemoveWorker => version.has_worker = !version.has_worker,
            Edit::RenameWeb => {
                version.web_name = if version.web_name == "web" { "app" } else { "web" };
                self.replicas = 1;
            }
            Edit::RenameDatabase => {
                // Nothing tells an orchestrator that a new service should have the anonymous volume of another.
                project.database.filter(|storage| *storage != Storage::Anonymous)?;
                version.database_name = if version.database_name == "db" { "postgres" } else { "db" };
            }
        }
        Some(())
    }

    fn deploy(&mut self, before: &Self) {
        self.previous = (self.version.code != before.version.code).then_some(before.version);
        self.version.origin = self.checkout;
        let files = |it: &Self| (adopted_files::writable_files(&it.project, &it.version), it.version.pages());
        if files(self) != files(before) {
            self.version.delivered_from = self.checkout;
        }
        self.has_lost_build_cache = false;
        self.is_rolled_back &= self.previous.is_none();
        self.replicas = self.project.replicas.unwrap_or(self.replicas);
    }

    fn scale(&mut self, step: Step) {
        if let Some((_, count)) = step.scaling() {
            self.replicas = count;
        }
    }

    pub fn acknowledge(&mut self, item: Item) {
        self.acknowledged.insert(item);
        if let Some(backup) = &mut self.backup {
            backup.later.insert(item);
        }
    }

    /// Records the writes that were acknowledged during a step, unless the step may have deleted them.
    pub fn record(&mut self, step: Step, visits: &[Visit]) {
        let empties_cache = matches!(
            step,
            Step::RemoveAndDeploy | Step::ChangeServer(ServerChange::Retire) | Step::Outage(..)
        );
        for item in visits.iter().filter(|visit| visit.error.is_none()).filter_map(|visit| visit.item) {
            let is_deleted = step.restores() || (empties_cache && item.store == Store::Keys);
            if step == Step::BackUp {
                self.acknowledged.insert(item);
            } else if !is_deleted {
                self.acknowledge(item);
            }
        }
    }

    /// Judges what a replica serves after a step: clauses 1 and 3.
    pub fn judge_replica(&self, state: &ReplicaState) -> Vec<Violation> {
        let mut violations = Vec::new();
        for (file, expected) in self.project.served_numbers(&self.version) {
            let served = state.field(file).parse().ok();
            if served != Some(expected) {
                violations.push(Violation::WrongVersion { file, expected, served });
            }
        }
        let (expected, mut served) = (self.version.pages(), state.numbers("pages"));
        let may_stay =
            |page: &u32| self.project.can_write_configuration() && self.possible_data.contains(page);
        served.retain(|page| expected.contains(page) || !may_stay(page));
        if served != expected {
            violations.push(Violation::WrongPages { expected, served });
        }
        if state.field("corrupt") == "true" {
            violations.push(Violation::SecondDatabase);
        }
        for store in Store::all_of(&self.project) {
            let proxy_view =
                (store == Store::Uploads && self.project.has_proxy).then_some("uploads of the proxy");
            for view in [store.name()].into_iter().chain(proxy_view) {
                violations.extend(self.lost_data(state, view, store));
                if !state.items(view, store).is_disjoint(&self.deleted) {
                    violations.push(Violation::NotRestored(store));
                }
            }
        }
        violations
    }

    pub fn lost_data(&self, state: &ReplicaState, view: &str, store: Store) -> Option<Violation> {
        let items = state.items(view, store);
        let missing = self.acknowledged.difference(&items).filter(|item| item.store == store);
        let ids = Vec::from_iter(missing.map(|item| item.id));
        (!ids.is_empty()).then(|| Violation::LostData { view: view.to_owned(), ids })
    }

    /// Judges the requests during a step: clause 5.
    pub fn judge_visits(&self, before: &Self, step: Step, visits: &[Visit]) -> Vec<Violation> {
        // No orchestrator serves an application that does not exist, is being restored, or has an incident.
        let is_new = matches!(step, Step::FirstDeployment | Step::RemoveAndDeploy);
        if is_new || step.restores() || matches!(step, Step::Repair(_) | Step::Outage(..)) {
            return Vec::new();
        }
        if matches!(step, Step::BadRelease(defect, ..) if !defect.prevents_start()) {
            return Vec::new();
        }
        // No orchestrator moves the files of a running program, so their users stop for the last changes.
        let moves_files = step == Step::ChangeServer(ServerChange::Retire);
        let is_away = |store| self.restarts(before, store) || (moves_files && store != Store::Uploads);
        let is_excused = |visit: &&Visit| visit.item.is_some_and(|item| is_away(item.store));
        let rows = visits.iter().filter(|visit| visit.item.is_some_and(|item| item.store == Store::Rows));
        let row_gap = if moves_files { longest_gap(&Vec::from_iter(rows)) } else { None };
        let visits = Vec::from_iter(visits.iter().filter(|visit| !is_excused(visit)));
        let long_gap = longest_gap(&visits).max(row_gap).filter(|gap| *gap > GAP_MAX);
        let mut violations = Vec::from_iter(long_gap.map(Violation::LongGap));
        let errors = Vec::from_iter(visits.iter().filter_map(|visit| visit.error.as_ref()));
        let may_stop = moves_files && self.project.web_has_files();
        if !errors.is_empty() && !may_stop {
            violations.push(Violation::LostRequests { count: errors.len(), first: errors[0].clone() });
        }
        violations
    }

    /// Returns `true` if the single server of a store is replaced.
    fn restarts(&self, before: &Self, store: Store) -> bool {
        let (old, new) = (before.version, self.version);
        match store {
            Store::Rows => {
                old.database_setting != new.database_setting
                    || old.database_name != new.database_name
                    || before.has_lost_build_cache
            }
            Store::Keys => old.cache_setting != new.cache_setting,
            Store::Uploads => false,
        }
    }
}
