//! The steps of a team. A new one needs a weight here, its effect in `model.rs`, and its commands in `team.rs`.

use rand::Rng;
use rand::seq::IndexedRandom;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    FirstDeployment,
    /// Edits the project, and deploys it.
    Deploy(&'static [Edit]),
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

impl Step {
    pub fn random(rng: &mut impl Rng) -> Self {
        let replicas = rng.random_range(1..=3);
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
        if let Self::Deploy(edits) = self {
            edits
        } else if self == Self::RenameDatabaseWithoutPrune {
            &[Edit::RenameDatabase]
        } else {
            &[]
        }
    }
}
