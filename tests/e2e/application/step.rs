//! The steps of a team. A new one needs a weight here, its effect in `model.rs`, and its commands in `team.rs`.

use rand::Rng;
use rand::seq::IndexedRandom;

use super::project::Project;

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
    /// Deploys a new clone, which lacks `./data`, and continues to work there.
    UseAnotherCheckout,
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
    /// Waits for `drover why` to report an incident, and runs the command that it prints.
    Repair(Incident),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServerChange {
    Add,
    /// Backs up, loses the server with its disk, restores its volumes, and retires its node.
    Lose,
    Retire,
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
            (1, Self::UseAnotherCheckout),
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

    /// Returns `true` if data may return to a backup.
    pub fn restores(self) -> bool {
        matches!(self, Self::Restore | Self::LoseAllServers | Self::ChangeServer(ServerChange::Lose))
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
            Self::Deploy(edits) => edits,
            Self::InterruptDeployment
            | Self::DisturbedRelease(_)
            | Self::BadRelease(_, Recovery::Hotfix, _) => &[Edit::Code],
            Self::RenameDatabaseWithoutPrune => &[Edit::RenameDatabase],
            Self::FirstDeployment
            | Self::BadRelease(_, Recovery::AutomaticRollback | Recovery::Rollback, _)
            | Self::UseAnotherCheckout
            | Self::Scale(..)
            | Self::RollBack
            | Self::Repair(_)
            | Self::RemoveAndDeploy
            | Self::BackUp
            | Self::Restore
            | Self::ChangeServer(_)
            | Self::LoseAllServers => &[],
        }
    }
}
