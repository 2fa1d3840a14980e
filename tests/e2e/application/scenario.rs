//! A project with its steps, and how they are run and judged.

use std::thread;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};

use super::cluster::{Cluster, MANAGER};
use super::model::Model;
use super::project::{Project, Storage};
use super::report::Failure;
use super::step::{Client, Defect, Edit, Fault, Incident, Outage, Recovery, ServerChange, Step};
use super::team::Team;
use super::violation::Violation;
use super::visitors::{INTERVAL, Store, Visitors};

const STEPS: usize = 15;
/// The attempts to find a variation of a step that its project can have.
const VARIATIONS_MAX: usize = 3;
const STEPS_BEFORE_SERVER_CHANGES: usize = 2;
/// The number of [`Step::DeployDevelopmentValues`], which no other step has.
const COLLEAGUE_STEP: usize = 99;
/// The time after a command for which a replaced replica may still answer. No orchestrator informs all hosts at once.
const WITHDRAWAL_MAX: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub struct Scenario {
    pub seed: u64,
    pub project: Project,
    /// The steps with their numbers, which stay when others are left out. Step 0 is the first deployment.
    pub steps: Vec<(usize, Step)>,
    /// Set if it needs a lab of its own.
    pub changes_servers: bool,
}

impl Scenario {
    pub fn new(seed: u64) -> Self {
        Self::generate(seed, true)
    }

    fn generate(seed: u64, allows_host_paths: bool) -> Self {
        let mut rng = StdRng::seed_from_u64(seed);
        // Faults and variations have their own sequences, so that a new one leaves the other steps of a seed as they are.
        let mut fault_rng = StdRng::seed_from_u64(!seed);
        let mut variation_rng = StdRng::seed_from_u64(seed ^ (1 << 63));
        let hosts = if seed.is_multiple_of(2) { 1 } else { 3 };
        let project = Project { types_flags: seed % 7 == 6, ..Project::random(hosts, &mut rng) };
        let mut project = project.with_random_files(&mut variation_rng);
        if allows_host_paths {
            project = project.with_random_host_paths(&mut StdRng::seed_from_u64(seed ^ (1 << 62)));
        }
        let mut model = Model::new(project);
        let mut steps = vec![(0, Step::FirstDeployment)];
        while steps.len() <= STEPS {
            let plain = Step::random(&mut rng);
            let faulty = plain.with_random_fault(&mut fault_rng);
            let step = if model.after(faulty).is_some() { faulty } else { plain };
            let mut variations = (0..VARIATIONS_MAX).map(|_| step.with_random_variation(&mut variation_rng));
            let step = variations.find(|step| model.after(*step).is_some()).unwrap_or(step);
            if let Some(next) = model.after(step) {
                model = next;
                steps.push((steps.len(), step));
            }
        }
        // Its position is the last draw of this sequence, so that it changes no other step.
        if project.has_git {
            let position = rng.random_range(STEPS_BEFORE_SERVER_CHANGES + 1..=STEPS);
            steps.insert(position, (COLLEAGUE_STEP, Step::DeployDevelopmentValues));
        }
        // Incidents take minutes, so that each seed ends with at most one.
        let ending = if fault_rng.random_bool(0.5) {
            vec![Step::Repair(Incident::StoppedDatabase)]
        } else {
            vec![Step::Deploy(&[Edit::Code]), Step::Scale(Client::Drover, 1), Step::Repair(Incident::Spike)]
        };
        if ending.iter().try_fold(model, |model, step| model.after(*step)).is_some() {
            steps.extend((STEPS + 1..).zip(ending));
        }
        Self { seed, project, steps, changes_servers: false }
    }

    /// Returns the first steps of a seed, followed by changes of single servers, the loss of all, and a release.
    pub fn with_server_changes(seed: u64) -> Self {
        // A retirement does not move host paths. The scenarios with outages have them.
        let mut scenario = Self { changes_servers: true, ..Self::generate(seed, false) };
        let mut rng = StdRng::seed_from_u64(seed);
        let mut changes = [ServerChange::Lose, ServerChange::Retire].map(Step::ChangeServer);
        changes.shuffle(&mut rng);
        let (add, release) = (Step::ChangeServer(ServerChange::Add), Step::Deploy(&[Edit::Code]));
        let steps = match scenario.project.hosts {
            // The release brings replicas to the new server.
            1 => [add, release, changes[0]],
            _ => [changes[0], add, changes[1]],
        };
        scenario.steps.truncate(STEPS_BEFORE_SERVER_CHANGES + 1);
        scenario.steps.extend((STEPS + 1..).zip(steps.into_iter().chain([Step::LoseAllServers, release])));
        scenario
    }

    /// Returns a plain project with all its data at host paths, and each kind of outage once.
    pub fn with_each_outage() -> Self {
        let project = Project {
            database: Some(Storage::HostPath),
            uploads: Some(Storage::HostPath),
            mounts_code: false,
            has_writable_configuration: false,
            has_migration: false,
            has_cache: false,
            ..Self::generate(0, false).project
        };
        let steps = [
            Step::Outage(Outage::Drain, Store::Uploads),
            Step::Outage(Outage::LateDisk, Store::Rows),
            Step::Outage(Outage::ForcedRemoval, Store::Rows),
        ];
        Self::with_outages(0, project, &steps)
    }

    /// Returns the project of a seed with a database and uploads, and outages between releases.
    pub fn with_random_outages(seed: u64) -> Self {
        let mut rng = StdRng::seed_from_u64(seed ^ (1 << 61));
        let storages = [Storage::HostPath, Storage::HostPath, Storage::Volume, Storage::Directory];
        let [database, uploads] = [(); 2].map(|()| storages.choose(&mut rng).copied());
        let project = Project { database, uploads, ..Self::generate(seed, false).project };
        let [drain, late_disk, removal] = [Outage::Drain, Outage::LateDisk, Outage::ForcedRemoval]
            .map(|outage| Step::Outage(outage, *[Store::Rows, Store::Uploads].choose(&mut rng).unwrap()));
        let release = Step::Deploy(&[Edit::Code]);
        let mut steps = vec![drain, late_disk, release];
        steps.shuffle(&mut rng);
        steps.extend([removal, release]);
        Self::with_outages(seed, project, &steps)
    }

    fn with_outages(seed: u64, mut project: Project, steps: &[Step]) -> Self {
        project.hosts = 3;
        project.has_deploy_role &= ![project.database, project.uploads].contains(&Some(Storage::HostPath));
        // A single user of a host path needs no constraint, which would keep it on its server.
        if project.uploads == Some(Storage::HostPath) {
            project = Project { replicas: None, begins_with_worker: false, has_proxy: false, ..project };
        }
        let steps = [&[Step::FirstDeployment][..], steps].concat().into_iter().enumerate().collect();
        Self { seed, project, steps, changes_servers: true }
    }

    /// Returns two failed releases with new images of the database. It has to lose the first one, and to keep the second.
    pub fn with_database_upgrades(seed: u64) -> Self {
        let scenario = Self::generate(seed, false);
        let project = Project {
            is_built: true,
            database: Some(Storage::Volume),
            types_flags: false,
            ..scenario.project
        };
        let steps = [
            Step::FirstDeployment,
            Step::BadRelease(Defect::DatabaseRefusesFiles, Recovery::AutomaticRollback, None),
            Step::BadRelease(Defect::ExitsAfterDatabaseUpgrade, Recovery::Rollback, None),
        ];
        Self { project, steps: steps.into_iter().enumerate().collect(), ..scenario }
    }

    /// Returns the number of hosts that are in no cluster at first.
    pub fn spare_hosts(&self) -> u8 {
        u8::from(self.changes_servers && self.project.hosts == 1)
    }

    pub fn needs_git_or_docker(&self) -> bool {
        self.project.has_git
            || self.steps.iter().any(|(_, step)| matches!(step.scaling(), Some((Client::Docker, _))))
    }

    /// Runs the steps as a new stack, up to the first violation.
    pub(super) fn run(&self, cluster: &Cluster) -> Option<Failure> {
        let stack = cluster.new_stack();
        if self.steps.iter().any(|(_, step)| matches!(step, Step::Outage(..))) {
            // The data has to be on a server without which the cluster continues.
            cluster.administer(&format!("node update --availability pause {MANAGER}")).success();
        }
        let mut team = cluster.with_leader(|| Team::new(cluster, &stack, self.project));
        let mut visitors = Visitors::new(cluster, &self.project, &stack);
        let mut model = Model::new(self.project);
        let mut steps = Vec::new();
        let violation = self.steps.iter().find_map(|&(number, step)| {
            // A shortened scenario may lack the step that this one builds on.
            let next = model.after(step)?;
            let before = std::mem::replace(&mut model, next);
            steps.push((number, step));
            team.transcript.push(format!("step {number}: {step:?}"));
            let run = || run_step(step, &before, &mut model, &mut team, &mut visitors).err();
            if step.fault() == Some(Fault::KilledLeader) {
                cluster.exclusively(run)
            } else {
                cluster.with_leader(run)
            }
        });
        let administer = |args: &str| cluster.with_leader(|| cluster.administer(args));
        let format = "{{.Name}} on {{.Node}}: {{.CurrentState}} {{.Error}}";
        let failure = violation.map(|violation| Failure {
            scenario: Self { steps, ..*self },
            violation,
            compose_file: model.project.compose_file(&stack, &model.version),
            transcript: team.transcript.join("\n"),
            tasks: administer(&format!("stack ps --no-trunc --format '{format}' {}", stack.name)).stdout,
        });
        // This only frees the lab, with any binary. The stack may not exist.
        administer(&format!("stack rm --detach --accept-risk owned-secret {}", stack.name));
        failure
    }
}

fn run_step(
    step: Step,
    before: &Model,
    model: &mut Model,
    team: &mut Team,
    visitors: &mut Visitors,
) -> Result<(), Violation> {
    let (result, mut visits) = visitors.during(|| team.perform(step, before, model));
    result?;
    model.record(step, &visits);
    // It is judged later, since an outage explains an alarm.
    let mut diagnosis = Ok(());
    if !model.is_rolled_back {
        let (result, later) = visitors.during(|| team.diagnosis().wait_until_healthy());
        diagnosis = result;
        model.record(Step::Deploy(&[]), &later);
        visits.extend(later);
    }
    for visit in visitors.until_served()? {
        if let (Some(item), None) = (visit.item, &visit.error) {
            model.acknowledge(item);
        }
        visits.push(visit);
    }

    diagnosis?;
    judge_replicas(model, visitors)?;
    first_of(model.judge_visits(before, step, &visits))
}

/// Judges all replicas, once the replaced ones have had time to leave.
pub fn judge_replicas(model: &Model, visitors: &mut Visitors) -> Result<(), Violation> {
    let started = Instant::now();
    loop {
        let is_last = started.elapsed() > WITHDRAWAL_MAX;
        let replicas = visitors.read_replicas(model.replicas)?;
        let violations = Vec::from_iter(replicas.iter().flat_map(|replica| model.judge_replica(replica)));
        let is_of_replaced =
            |it: &Violation| matches!(it, Violation::WrongVersion { .. } | Violation::WrongPages { .. });
        if is_last || !violations.iter().any(is_of_replaced) {
            return first_of(violations);
        }
        thread::sleep(INTERVAL);
    }
}

fn first_of(violations: Vec<Violation>) -> Result<(), Violation> {
    violations.into_iter().next().map_or(Ok(()), Err)
}
