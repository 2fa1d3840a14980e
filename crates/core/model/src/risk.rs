//! Named risks.

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;

use crate::{Invalid, Labels};

/// The suffix of a name that is accepted for one write. Managers do not store such a name.
const ONCE: &str = ":once";

macro_rules! risks {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// The name of a risk, by which the user accepts it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Risk {
            $($(#[$doc])* $variant,)*
        }

        impl Risk {
            pub const ALL: [Self; [$($name),*].len()] = [$(Self::$variant),*];

            /// Returns its name in plans and in `--accept-risk`.
            pub fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }
        }
    };
}

risks! {
    /// The next task does not get the data of an anonymous volume.
    AnonymousVolume = "anonymous-volume",
    /// A task may start on a node that lacks its directory.
    HostPath = "host-path",
    /// A volume is mounted with other options than those of the spec.
    MountOptions = "mount-options",
    /// Import: a tag stands for several images.
    AmbiguousImage = "ambiguous-image",
    /// Import: tasks that still have the previous spec get the newest one.
    UnfinishedUpdate = "unfinished-update",
    /// Import: a task that has exited starts again.
    Rerun = "rerun",
    /// Import: a placeholder expands to another value.
    ChangedPlaceholder = "changed-placeholder",
    /// Import: Drover has the service with an earlier spec than Swarm.
    ChangedSpec = "changed-spec",
    /// Import: a replica has run on several copies of a volume.
    AmbiguousVolume = "ambiguous-volume",
    /// Import: the rules of the chain `DOCKER-USER` no longer restrict a published port.
    FirewallRules = "firewall-rules",
    /// Revert of an import: Swarm would use other data than Drover.
    ChangedStorage = "changed-storage",
    /// No node or registry has the image of a rollback or switch. Revert of an import: a node of Swarm lacks the image.
    MissingImage = "missing-image",
    /// Two servers write to an exclusive directory at the same time.
    TwoWriters = "two-writers",
    /// A task on a node that is cut off writes beside its replacement.
    UnfencedVolume = "unfenced-volume",
    /// Replicas get different volumes of the same name.
    SeparateCopies = "separate-copies",
    /// An external volume is created empty.
    MissingVolume = "missing-volume",
    /// A change separates a replica from its data.
    AbandonedData = "abandoned-data",
    /// A service may get an older image than its tag stands for.
    OutdatedImage = "outdated-image",
    /// The syntax of env files changes the value of a running service.
    ChangedEnvironment = "changed-environment",
    /// Only some eligible nodes have a writable directory of the project.
    MissingDirectory = "missing-directory",
    /// Tasks use a host directory on several nodes, each with its own files.
    SplitDirectory = "split-directory",
    /// A rollback returns to a secret that may have been revoked.
    ReplacedSecret = "replaced-secret",
    /// A write removes a restriction of an entry point, or a rollback changes one.
    RemovedRestriction = "removed-restriction",
    /// An entry point lacks the protection that another one has for the same port and path.
    OpenEntryPoint = "open-entry-point",
    /// A service gets a new image, while its migration keeps the one that they have shared.
    SkippedMigration = "skipped-migration",
    /// A mount lacks the logs and volumes of Drover at the paths of Docker.
    DockerPaths = "docker-paths",
    /// A job loses its schedule and runs at once, or its pause ends as a side effect.
    UnplannedRun = "unplanned-run",
    /// A file calls a secret or config external that is deleted with its stack.
    OwnedSecret = "owned-secret",
    /// A rollback undoes only a scaling, so the present version keeps running.
    UnchangedVersion = "unchanged-version",
    /// Import: Traefik has restrictions outside of labels, which the routes of Drover lack.
    TraefikSettings = "traefik-settings",
    /// The edit of a project file does not arrive, since the application has changed that file too.
    FileConflict = "file-conflict",
    /// A new project volume gets a database from the computer of the user.
    LocalDatabase = "local-database",
    /// A deployment changes a service without a compose file that has defined it, and that the checkout has.
    OmittedFile = "omitted-file",
    /// A value changes or is cut short, since a variable has no value.
    UnsetVariable = "unset-variable",
    /// A mount or an image gets a pointer of Git LFS in the place of a file.
    LfsPointer = "lfs-pointer",
    /// A file that Git does not track replaces the one that another checkout has deployed.
    UntrackedFile = "untracked-file",
}

impl Risk {
    /// Returns the flag that accepts some risks.
    pub fn flag(risks: &[Self]) -> String {
        format!("--accept-risk {}", Self::join(risks))
    }

    /// Returns comma-separated names.
    pub fn join<'a>(risks: impl IntoIterator<Item = &'a Self>) -> String {
        risks.into_iter().map(|risk| risk.as_str()).collect::<Vec<_>>().join(",")
    }

    /// Parses comma-separated names, or `none`.
    pub fn parse_list(text: &str) -> Result<BTreeSet<Self>, Invalid> {
        // Stored labels may have the last two, which are no risks any more.
        let is_ignored = |name: &str| matches!(name, "" | "none" | "older-copy" | "registry-writable");
        let names = text.split(',').map(str::trim).filter(|name| !is_ignored(name));
        names.map(|name| name.strip_suffix(ONCE).unwrap_or(name).parse()).collect()
    }

    /// Returns `true` if messages suggest its acceptance. That of two writers would let a database run twice.
    pub fn is_acceptance_suggested(self) -> bool {
        self != Self::TwoWriters
    }

    /// Returns `true` if each occurrence is the effect of one change, and says nothing about the next.
    pub fn is_of_change(self) -> bool {
        matches!(
            self,
            Self::AbandonedData
                | Self::MissingVolume
                | Self::MountOptions
                | Self::ChangedEnvironment
                | Self::ReplacedSecret
                | Self::RemovedRestriction
                | Self::UnplannedRun
                | Self::UnchangedVersion
                | Self::FileConflict
                | Self::LocalDatabase
                | Self::OmittedFile
                | Self::UnsetVariable
                | Self::LfsPointer
                | Self::UntrackedFile
        )
    }

    /// Adds the acceptance of `--accept-risk`, which lasts for one write if this is the risk of a change.
    pub fn accept_by_flag(self, labels: &mut Labels) {
        if self.is_of_change() { self.accept_once(labels) } else { self.accept_in(labels) }
    }

    fn accept_once(self, labels: &mut Labels) {
        let text = labels.entry(label::ACCEPT_RISKS.name.to_owned()).or_default();
        let separator = if text.is_empty() { "" } else { "," };
        text.extend([separator, self.as_str(), ONCE]);
    }

    /// Returns the risks that the labels accept for one write.
    pub fn accepted_once_in(labels: &Labels) -> BTreeSet<Self> {
        label::ACCEPT_RISKS
            .text_in(labels)
            .unwrap_or_default()
            .split(',')
            .filter_map(Self::parse_once)
            .collect()
    }

    /// Removes the acceptances for one write.
    pub fn remove_accepted_once(labels: &mut Labels) {
        let Some(text) = labels.remove(label::ACCEPT_RISKS.name) else { return };
        let lasting: Vec<&str> = text.split(',').filter(|name| Self::parse_once(name).is_none()).collect();
        if !lasting.is_empty() {
            labels.insert(label::ACCEPT_RISKS.name.to_owned(), lasting.join(","));
        }
    }

    fn parse_once(name: &str) -> Option<Self> {
        name.trim().strip_suffix(ONCE)?.parse().ok()
    }

    /// Returns the risks that the labels of a service accept.
    pub fn accepted_in(labels: &Labels) -> BTreeSet<Self> {
        Self::parse_list(label::ACCEPT_RISKS.text_in(labels).unwrap_or_default()).unwrap_or_default()
    }

    /// Copies the label with the acceptances as it is written, if there is one.
    pub fn copy_acceptances(from: &Labels, to: &mut Labels) {
        if let Some(text) = label::ACCEPT_RISKS.text_in(from) {
            to.insert(label::ACCEPT_RISKS.name.to_owned(), text.to_owned());
        }
    }

    /// Adds its acceptance to the labels of a service. An invalid label stays, so that validation reports it.
    pub fn accept_in(self, labels: &mut Labels) {
        let once = Self::accepted_once_in(labels);
        Self::remove_accepted_once(labels);
        if let Ok(mut accepted) = Self::parse_list(label::ACCEPT_RISKS.text_in(labels).unwrap_or_default())
            && accepted.insert(self)
        {
            labels.insert(label::ACCEPT_RISKS.name.to_owned(), Self::join(&accepted));
        }
        for risk in once {
            risk.accept_once(labels);
        }
    }
}

impl FromStr for Risk {
    type Err = Invalid;

    fn from_str(name: &str) -> Result<Self, Invalid> {
        Self::ALL.into_iter().find(|risk| risk.as_str() == name).ok_or_else(|| {
            Invalid::because(format!(
                "unknown risk {name:?}: the names are {}",
                Self::ALL.map(Self::as_str).join(", ")
            ))
        })
    }
}

impl fmt::Display for Risk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// A risk of one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RiskFinding {
    pub risk: Risk,
    /// What happens.
    pub text: String,
    /// The edit that removes the risk.
    pub remedy: String,
}

impl RiskFinding {
    pub fn new(risk: Risk, text: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { risk, text: text.into(), remedy: remedy.into() }
    }

    /// Returns the line that all clients show.
    pub fn warning(&self, service: &str) -> String {
        let Self { risk, text, remedy } = self;
        format!("service {service}: risk {risk}: {text}: {remedy}")
    }

    /// Returns the line for a finding that needs no acceptance.
    pub fn note(&self, service: &str) -> String {
        format!("service {service}: {}: {}", self.text, self.remedy)
    }
}

/// A risk of a past change, which the present state does not show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordedRisk {
    pub finding: RiskFinding,
    /// The settings that caused it, as text. It applies while the service has them.
    pub settings: String,
}

impl crate::Service {
    /// It bounds what clients can add to a service.
    const RECORDED_RISKS_MAX: usize = 32;

    /// Records a risk, unless the service has it already, or has too many.
    pub fn add_risk(&mut self, risk: RecordedRisk) {
        if self.recorded_risks.len() < Self::RECORDED_RISKS_MAX && !self.recorded_risks.contains(&risk) {
            self.recorded_risks.push(risk);
        }
    }
}

impl crate::ServiceSpec {
    /// Returns a short text that changes with the labels of the routes.
    pub fn route_labels_hash(&self) -> String {
        let labels = self.route_labels().map(|routes| routes.labels.to_map()).unwrap_or_default();
        let parts: Vec<String> = labels.into_iter().flat_map(|(name, text)| [name, text]).collect();
        crate::id::bits_of_name(&parts.join("\0")).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistyped_name_is_an_error_that_lists_the_names() {
        let error = Risk::parse_list("host-path, two-writer").unwrap_err().to_string();

        assert!(Risk::ALL.iter().all(|risk| error.contains(risk.as_str())), "{error}");
        assert_eq!(Risk::parse_list(&Risk::join(&Risk::ALL)), Ok(Risk::ALL.into()));
    }
}
