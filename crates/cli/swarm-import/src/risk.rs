//! The findings for which `switch` needs the consent of the user.

use crate::{Level, Service};

/// A way in which a switch may lose data or run the wrong program. Only the user knows whether it matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Risk {
    /// The new tasks do not get a volume that belongs to a task of Swarm.
    AnonymousVolume,
    /// A task may start on a node that lacks its data.
    HostPath,
    /// Docker mounts a volume with other options than those of the spec.
    MountOptions,
    /// A tag stands for several images.
    AmbiguousImage,
    /// Tasks that still have the previous spec get the newest one.
    UnfinishedUpdate,
    /// A task that has exited starts again.
    Rerun,
    /// A placeholder expands to another value.
    ChangedPlaceholder,
    /// Drover has the service with an earlier spec than Swarm.
    ChangedSpec,
    /// A replica has run on several copies of a volume.
    AmbiguousVolume,
}

impl Risk {
    pub const ALL: [Self; 9] = [
        Self::AnonymousVolume,
        Self::HostPath,
        Self::MountOptions,
        Self::AmbiguousImage,
        Self::UnfinishedUpdate,
        Self::Rerun,
        Self::ChangedPlaceholder,
        Self::ChangedSpec,
        Self::AmbiguousVolume,
    ];

    /// Returns its name in plans and in `--accept-risk`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::AnonymousVolume => "anonymous-volume",
            Self::HostPath => "host-path",
            Self::MountOptions => "mount-options",
            Self::AmbiguousImage => "ambiguous-image",
            Self::UnfinishedUpdate => "unfinished-update",
            Self::Rerun => "rerun",
            Self::ChangedPlaceholder => "changed-placeholder",
            Self::ChangedSpec => "changed-spec",
            Self::AmbiguousVolume => "ambiguous-volume",
        }
    }

    /// Returns the flag that accepts some risks.
    pub fn flag(risks: &[Self]) -> String {
        format!("--accept-risk {}", risks.iter().map(|risk| risk.as_str()).collect::<Vec<_>>().join(","))
    }
}

/// Turns the risks that a refusal would not avert into warnings, so that an interrupted switch can continue.
pub(crate) fn downgrade_unavoidable(service: &mut Service) {
    for finding in &mut service.findings.list {
        let Level::Risk(risk) = finding.level else { continue };
        // Anonymous volumes and the newer spec are lost at the stop in Swarm, which `--overlap` puts after the start in Drover.
        let has_started = service.id.is_some() && !matches!(risk, Risk::AnonymousVolume | Risk::ChangedSpec);
        if has_started || service.is_stopped || service.is_skipped {
            finding.level = Level::Warning;
        }
    }
}
