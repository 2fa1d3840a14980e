//! A project with its steps, and how they are run and judged.

use std::thread;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};

use super::cluster::Cluster;
use super::model::Model;
use super::project::{Project, Storage};
use super::report::Failure;
use super::step::{Client, Defect, Edit, Fault, Incident, Recovery, ServerChange, Step};
use super::team::Team;
use super::violation::Violation;
use super::visitors::{INTERVAL, Visitors};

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
        let mut rng = StdRng::seed_from_u64(seed);
        // Faults and variations have their own sequences, so that a new one leaves the other steps of a seed as they are.
        let mut fault_rng = StdRng::seed_from_u64(!seed);
        let mut variation_rng = StdRng::seed_from_u64(seed ^ (1 << 63));
        let hosts = if seed.is_multiple_of(2) { 1 } else { 3 };
        let project = Project { types_flags: seed % 7 == 6, ..Project::random(hosts, &mut rng) };
        let project = project.with_random_files(&mut variation_rng);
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
        let mut scenario = Self { changes_servers: true, ..Self::new(seed) };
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

    /// Returns two failed releases with new images of the database. It has to lose the first one, and to keep the second.
    pub fn with_database_upgrades(seed: u64) -> Self {
        let scenario = Self::new(seed);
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
        let stack = Cluster::new_stack();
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
