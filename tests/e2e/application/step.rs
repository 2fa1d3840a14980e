//! The steps of a team. A new one needs a weight here, its effect in `model.rs`, and its commands in `team.rs`.

use rand::Rng;
use rand::seq::IndexedRandom;

use super::model::Model;
use super::project::{Files, Project, Storage, Variables};
use super::visitors::Store;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    FirstDeployment,
    /// Edits the project, and deploys it.
    Deploy(&'static [Edit]),
    /// Deploys new code, presses Ctrl-C, and deploys again.
    InterruptDeployment,
    /// Deploys new code, while something else happens.
    DisturbedRelease(Fault),
    /// Deploys new code with a defect, and recovers.
    BadRelease(Defect, Recovery, Option<Fault>),
    /// Renames the database, and forbids the removal of the former service at the first attempt.
    RenameDatabaseWithoutPrune,
    /// Edits and deploys another checkout, and continues to work there.
    DeployFrom(CheckoutLocation, &'static [Edit]),
    /// Edits the project, deploys it with a mistake that has to be refused, and then without it.
    DeployAfterMistake(Mistake, &'static [Edit]),
    /// A colleague deploys a clone whose untracked files have values for development. It needs Git.
    DeployDevelopmentValues,
    Scale(Client, usize),
    /// Undoes the latest release of new code, in the cluster and in the checkout.
    RollBack,
    RemoveAndDeploy,
    BackUp,
    Restore,
    /// Adds, loses or retires a worker. It needs a lab of its own.
    ChangeServer(ServerChange),
    /// Backs up, loses all servers with their disks, and restores the cluster on empty ones. It needs a lab of its own.
    LoseAllServers,
    /// Takes away the server of a store, and brings the data back. It needs a lab of its own.
    Outage(Outage, Store),
    /// Waits for `drover why` to report an incident, and runs the command that it prints.
    Repair(Incident),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckoutLocation {
    Workstation,
    /// The manager's own checkout.
    Server,
    /// A new copy on the present computer, which lacks `./data`.
    FreshClone,
}

/// What would make a deployment run something else than the team means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    FailingGit,
    MissingEnvFile,
    /// `-c` lacks the file of production.
    ForgottenFile,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerChange {
    Add,
    /// Backs up, loses the server with its disk, restores its volumes, and retires its node.
    Lose,
    Retire,
}

/// What befalls a server with data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outage {
    /// It is drained, and activated again.
    Drain,
    /// It reboots, and its host paths are empty for a while.
    LateDisk,
    /// It is lost after a backup, and removed with `node rm --force`. The team restores what `why` names.
    ForcedRemoval,
}

/// What befalls an application that the team has not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Incident {
    /// A colleague scales the database to 0.
    StoppedDatabase,
    /// Twice as many requests arrive as one replica can serve.
    Spike,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Edit {
    Code,
    Configuration,
    Secret,
    Variable,
    /// Moves the variables from `.env` to the cluster.
    ImportVariables,
    AddPage,
    DeletePage,
    DatabaseSetting,
    CacheSetting,
    AddOrRemoveWorker,
    RenameWeb,
    RenameDatabase,
}

/// What is wrong with a version of the web service, its migration or its database.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Defect {
    ExitsAtOnce,
    /// It exits after the monitor period of its first replica.
    ExitsDuringRollout,
    ListensOnLoopback,
    DoesNotListen,
    Answers500,
    FitsNoNode,
    MigrationFails,
    MigrationHangs,
    /// The new image of the database cannot read its files, and exits.
    DatabaseRefusesFiles,
    /// The new image of the database converts its files, and then the web service exits. No later step may deploy the
    /// earlier image.
    ExitsAfterDatabaseUpgrade,
}

/// What happens once a release has begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    /// The daemon of the leader is killed, and starts again.
    KilledLeader,
    ScalingMeanwhile(Client, usize),
    /// The team scales after the failure, and before it recovers.
    ScalingAfterFailure(Client, usize),
    /// The team does not wait for the failure.
    HotfixMeanwhile,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Client {
    Drover,
    Docker,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    AutomaticRollback,
    Rollback,
    Hotfix,
}

impl Mistake {
    /// Returns `true` if a project can have the mistake, and a running service shows it after these edits.
    pub fn can_show(self, project: &Project, edits: &[Edit]) -> bool {
        let keeps_web = !edits.contains(&Edit::RenameWeb);
        match self {
            Self::FailingGit => project.has_git,
            Self::MissingEnvFile => project.variables == Variables::EnvFile && keeps_web,
            Self::ForgottenFile => project.files != Files::None && keeps_web,
        }
    }

    /// Returns a text with which the refusal names its cause.
    pub fn cause(self, project: &Project) -> &'static str {
        match self {
            Self::FailingGit => "bad config line",
            Self::MissingEnvFile => "PASSWORD",
            Self::ForgottenFile => project.files.of_production().expect("the project has the file"),
        }
    }
}

impl Incident {
    /// Returns `true` if an application can have the incident, and an orchestrator can see it.
    pub fn can_show(self, model: &Model) -> bool {
        let Project { database, has_route, has_proxy, .. } = model.project;
        match self {
            Self::StoppedDatabase => database.is_some_and(|storage| storage != Storage::Anonymous),
            // An orchestrator sees the requests of its routes only, and not those of a proxy to the web service.
            Self::Spike => has_route && !has_proxy && model.replicas == 1 && !model.is_rolled_back,
        }
    }
}

impl Edit {
    pub fn removes_service(self) -> bool {
        matches!(self, Self::AddOrRemoveWorker | Self::RenameWeb | Self::RenameDatabase)
    }
}

impl Defect {
    /// A migration that hangs comes from [`Step::with_random_fault`].
    const PLAIN: [Self; 7] = [
        Self::ExitsAtOnce,
        Self::ExitsDuringRollout,
        Self::ListensOnLoopback,
        Self::DoesNotListen,
        Self::Answers500,
        Self::FitsNoNode,
        Self::MigrationFails,
    ];

    /// Returns `true` if a project can have the defect, and shows it during a release with this number of replicas.
    pub fn can_show(self, project: &Project, replicas: usize) -> bool {
        match self {
            // The release of a single replica has ended by then, with any orchestrator.
            Self::ExitsDuringRollout => replicas.min(project.replicas.unwrap_or(replicas)) > 1,
            Self::MigrationFails | Self::MigrationHangs => project.has_migration,
            _ => true,
        }
    }

    /// Returns `true` if only a timeout tells the version from one that starts slowly.
    pub fn is_silent(self, project: &Project) -> bool {
        self == Self::FitsNoNode || (self == Self::DoesNotListen && !project.has_health_check)
    }

    /// Returns `true` if no replica of the version can start, so that none has to stop for it.
    pub fn prevents_start(self) -> bool {
        matches!(self, Self::FitsNoNode | Self::MigrationFails | Self::MigrationHangs)
    }
}

impl Step {
    pub fn random(rng: &mut impl Rng) -> Self {
        let replicas = rng.random_range(1..=3);
        let defect = *Defect::PLAIN.choose(rng).unwrap();
        let recovery =
            *[Recovery::AutomaticRollback, Recovery::Rollback, Recovery::Hotfix].choose(rng).unwrap();
        // Steps that are seldom possible have high weights.
        let steps = [
            (4, Self::Deploy(&[Edit::Code])),
            (2, Self::Deploy(&[Edit::Configuration])),
            (2, Self::Deploy(&[Edit::Secret])),
            (1, Self::Deploy(&[Edit::Code, Edit::Configuration, Edit::Secret])),
            (1, Self::Deploy(&[Edit::Code, Edit::AddOrRemoveWorker])),
            (2, Self::Deploy(&[])),
            (2, Self::Deploy(&[Edit::DatabaseSetting])),
            (4, Self::Deploy(&[Edit::CacheSetting])),
            (1, Self::Deploy(&[Edit::AddOrRemoveWorker])),
            (1, Self::Deploy(&[Edit::RenameWeb])),
            (1, Self::Deploy(&[Edit::RenameDatabase])),
            (1, Self::InterruptDeployment),
            (1, Self::DisturbedRelease(Fault::ScalingMeanwhile(Client::Drover, replicas))),
            (6, Self::BadRelease(defect, recovery, None)),
            (2, Self::RenameDatabaseWithoutPrune),
            (1, Self::DeployFrom(CheckoutLocation::FreshClone, &[])),
            (4, Self::Scale(Client::Drover, replicas)),
            (2, Self::Scale(Client::Docker, replicas)),
            (12, Self::RollBack),
            (1, Self::RemoveAndDeploy),
            (2, Self::BackUp),
            (4, Self::Restore),
        ];
        steps.choose_weighted(rng, |(weight, _)| *weight).unwrap().1
    }

    /// Adds a fault to some of the releases.
    pub fn with_random_fault(self, rng: &mut impl Rng) -> Self {
        let (client, count) =
            (*[Client::Drover, Client::Docker].choose(rng).unwrap(), rng.random_range(1..=3));
        let scaling = Fault::ScalingMeanwhile(client, count);
        if self == Self::Deploy(&[Edit::Code]) && rng.random_bool(0.4) {
            return Self::DisturbedRelease(*[Fault::KilledLeader, scaling].choose(rng).unwrap());
        }
        let Self::BadRelease(defect, recovery, _) = self else { return self };
        let hangs = defect.prevents_start() && rng.random_bool(0.5);
        let faults = [
            None,
            Some(Fault::KilledLeader),
            Some(scaling),
            Some(Fault::ScalingAfterFailure(client, count)),
            Some(Fault::HotfixMeanwhile),
        ];
        Self::BadRelease(
            if hangs { Defect::MigrationHangs } else { defect },
            recovery,
            *faults.choose(rng).unwrap(),
        )
    }

    /// Adds further edits, another checkout or a mistake to some of the deployments. They need no further release.
    pub fn with_random_variation(self, rng: &mut impl Rng) -> Self {
        use Edit::{AddPage, Code, Configuration, DeletePage, ImportVariables, Secret, Variable};
        let Self::Deploy(edits) = self else { return self };
        let further: &[&'static [Edit]] = match edits {
            [Code] => &[&[Code, AddPage], &[Code, AddPage, DeletePage], &[Code, Variable]],
            [Configuration] => &[&[Configuration, AddPage], &[Configuration, DeletePage]],
            [Secret] => &[&[Secret, Variable], &[Secret, DeletePage], &[Secret, ImportVariables]],
            [] => &[&[ImportVariables], &[AddPage], &[DeletePage]],
            _ => &[],
        };
        let edits = *[further, &[edits]].concat().choose(rng).unwrap();
        let location =
            *[CheckoutLocation::Workstation, CheckoutLocation::Server, CheckoutLocation::FreshClone]
                .choose(rng)
                .unwrap();
        let mistake =
            *[Mistake::FailingGit, Mistake::MissingEnvFile, Mistake::ForgottenFile].choose(rng).unwrap();
        *[Self::Deploy(edits), Self::DeployFrom(location, edits), Self::DeployAfterMistake(mistake, edits)]
            .choose(rng)
            .unwrap()
    }

    /// Returns `true` if data may return to a backup.
    pub fn restores(self) -> bool {
        matches!(
            self,
            Self::Restore
                | Self::LoseAllServers
                | Self::ChangeServer(ServerChange::Lose)
                | Self::Outage(Outage::ForcedRemoval, _)
        )
    }

    pub fn fault(self) -> Option<Fault> {
        if let Self::DisturbedRelease(fault) | Self::BadRelease(_, _, Some(fault)) = self {
            Some(fault)
        } else {
            None
        }
    }

    /// Returns the client with which the team scales, and the number of replicas.
    pub fn scaling(self) -> Option<(Client, usize)> {
        if let Self::Scale(client, count) = self {
            return Some((client, count));
        }
        match self.fault()? {
            Fault::ScalingMeanwhile(client, count) | Fault::ScalingAfterFailure(client, count) => {
                Some((client, count))
            }
            Fault::KilledLeader | Fault::HotfixMeanwhile => None,
        }
    }

    pub fn edits(self) -> &'static [Edit] {
        match self {
            Self::Deploy(edits) | Self::DeployFrom(_, edits) | Self::DeployAfterMistake(_, edits) => edits,
            Self::InterruptDeployment
            | Self::DisturbedRelease(_)
            | Self::BadRelease(_, Recovery::Hotfix, _) => &[Edit::Code],
            Self::RenameDatabaseWithoutPrune => &[Edit::RenameDatabase],
            Self::FirstDeployment
            | Self::BadRelease(_, Recovery::AutomaticRollback | Recovery::Rollback, _)
            | Self::DeployDevelopmentValues
            | Self::Scale(..)
            | Self::RollBack
            | Self::Repair(_)
            | Self::RemoveAndDeploy
            | Self::BackUp
            | Self::Restore
            | Self::ChangeServer(_)
            | Self::Outage(..)
            | Self::LoseAllServers => &[],
        }
    }
}
