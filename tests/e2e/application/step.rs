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
    /// Scales the web service while new code is being released.
    ScaleDuringRelease(usize),
    /// Deploys new code with a defect, and recovers.
    BadRelease(Defect, Recovery),
    /// Renames the database, and remembers `--prune` only at the second attempt.
    RenameDatabaseWithoutPrune,
    /// Deploys a new clone, which lacks `./data`, and continues to work there.
    UseAnotherCheckout,
    Scale(usize),
    ScaleWithDocker(usize),
    /// Undoes the latest release of new code, in the cluster and in the checkout.
    RollBack,
    RemoveAndDeploy,
    BackUp,
    Restore,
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

/// What is wrong with a version of the web service or of its migration.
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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recovery {
    AutomaticRollback,
    Rollback,
    Hotfix,
}

impl Defect {
    const ALL: [Self; 7] = [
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
        matches!(self, Self::ListensOnLoopback | Self::FitsNoNode)
            || (self == Self::DoesNotListen && !project.has_health_check)
    }

    /// Returns `true` if no replica of the version can start, so that none has to stop for it.
    pub fn prevents_start(self) -> bool {
        matches!(self, Self::FitsNoNode | Self::MigrationFails)
    }
}

impl Step {
    pub fn random(rng: &mut impl Rng) -> Self {
        let replicas = rng.random_range(1..=3);
        let defect = *Defect::ALL.choose(rng).unwrap();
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
            (1, Self::ScaleDuringRelease(replicas)),
            (6, Self::BadRelease(defect, recovery)),
            (2, Self::RenameDatabaseWithoutPrune),
            (1, Self::UseAnotherCheckout),
            (4, Self::Scale(replicas)),
            (2, Self::ScaleWithDocker(replicas)),
            (12, Self::RollBack),
            (1, Self::RemoveAndDeploy),
            (2, Self::BackUp),
            (4, Self::Restore),
        ];
        steps.choose_weighted(rng, |(weight, _)| *weight).unwrap().1
    }

    pub fn edits(self) -> &'static [Edit] {
        match self {
            Self::Deploy(edits) => edits,
            Self::InterruptDeployment
            | Self::ScaleDuringRelease(_)
            | Self::BadRelease(_, Recovery::Hotfix) => &[Edit::Code],
            Self::RenameDatabaseWithoutPrune => &[Edit::RenameDatabase],
            Self::FirstDeployment
            | Self::BadRelease(_, Recovery::AutomaticRollback | Recovery::Rollback)
            | Self::UseAnotherCheckout
            | Self::Scale(_)
            | Self::ScaleWithDocker(_)
            | Self::RollBack
            | Self::RemoveAndDeploy
            | Self::BackUp
            | Self::Restore => &[],
        }
    }
}
