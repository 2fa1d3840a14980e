//! The features that managers of earlier releases would skip or lose, and the checks that keep them out of the log
//! until all managers support them.

use model::{FormatVersion, Node, NodeId, TaskExtensions, TaskSpec};

use crate::{Change, Key, Object, View};

/// A kind of object, or a field, that was added after the first release and that every manager must know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// A manager without it drops the users whenever it writes the cluster.
    Users,
    /// A manager without it skips the entries with manifest references.
    ImageRegistry,
    /// A manager without it assigns no routes to its nodes, and skips the entries with certificates.
    Routes,
    /// A manager without it skips the entries with bindings, and places tasks beside any volume of the same name.
    VolumeBindings,
    /// A manager without it renews no leases, and replaces tasks that may still run.
    Fencing,
    /// A manager without it serves the routes in Traefik's labels with less protection.
    StrictTraefik,
    /// A manager without it drops the swap limit and the swappiness of services.
    Swap,
    /// A manager without it assigns any item of the kind.
    NamedReservations,
    /// A manager without it stops one of the two tasks of a move at once.
    Rebalancing,
    /// A manager without it drops the updates that wait for dependencies.
    PendingUpdates,
    /// A manager without it drops the runs, and starts a scheduled job at once.
    ScheduledJobs,
    /// A manager without it publishes the ports on all addresses.
    HostAddresses,
    /// A manager without it skips the entries with revisions.
    Revisions,
    /// A manager without it drops the requests to renew and to revoke certificates.
    CertificateRequests,
    /// A manager without it tells its nodes to send clear text.
    Encryption,
    /// Labels, or spellings of their values, of this version. A manager without it ignores them.
    Labels(FormatVersion),
}

impl Feature {
    /// Returns the format version that introduced the feature.
    pub fn format_version(self) -> FormatVersion {
        match self {
            Self::Users | Self::ImageRegistry => FormatVersion::V2,
            Self::Routes => FormatVersion::V3,
            Self::Labels(version) => version,
            Self::VolumeBindings
            | Self::Fencing
            | Self::StrictTraefik
            | Self::Swap
            | Self::Encryption
            | Self::CertificateRequests
            | Self::Revisions
            | Self::HostAddresses
            | Self::Rebalancing
            | Self::PendingUpdates
            | Self::ScheduledJobs
            | Self::NamedReservations => FormatVersion::V4,
        }
    }

    fn operation(self) -> &'static str {
        match self {
            Self::Users => "creating users",
            Self::ImageRegistry => "pushing to the registry of the cluster",
            Self::Routes => "using routes",
            Self::VolumeBindings => "binding volumes",
            Self::Revisions => "recording revisions",
            Self::Fencing => "fencing",
            Self::Encryption => "encrypting the data path",
            Self::CertificateRequests => "renewing or revoking a certificate on request",
            Self::StrictTraefik => "reading the labels of Traefik strictly",
            Self::Rebalancing => "rebalancing",
            Self::PendingUpdates => "updating a service after its dependencies",
            Self::ScheduledJobs => "scheduling jobs",
            Self::HostAddresses => "publishing ports on host addresses",
            Self::Swap => "configuring the swap of services",
            Self::NamedReservations => "reserving generic resources by name",
            Self::Labels(_) => "using these drover.* labels, or this spelling of their values,",
        }
    }
}

/// An error returned for a change that not all managers support.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{} requires format version {} on all managers: upgrade Drover on {}",
    feature.operation(), feature.format_version(), managers.join(", ")
)]
pub struct UpgradeRequired {
    pub feature: Feature,
    /// The names of the managers, each with what it has reported.
    pub managers: Vec<String>,
}

impl Object {
    /// Returns the newest feature that the object uses.
    pub fn feature(&self) -> Option<Feature> {
        // The labels of earlier versions were released as optional additions.
        let labels = Some(self.label_version()).filter(|version| *version >= FormatVersion::V4);
        labels
            .map(Feature::Labels)
            .into_iter()
            .chain(self.named_feature())
            .max_by_key(|feature| feature.format_version())
    }

    fn label_version(&self) -> FormatVersion {
        let of_containers = |task: &TaskSpec| task.container.labels.format_version();
        match self {
            Self::Cluster(cluster) => cluster.spec.labels.format_version(),
            Self::Service(service) => service
                .stored_specs()
                .map(|spec| spec.labels.format_version().max(of_containers(&spec.task)))
                .max()
                .unwrap_or_default(),
            Self::TaskTemplate(spec) => spec.service_labels.format_version().max(of_containers(&spec.task)),
            Self::Node(_)
            | Self::Task(_)
            | Self::Network(_)
            | Self::Secret(_)
            | Self::Certificate(_)
            | Self::Revision(_)
            | Self::VolumeBinding(_)
            | Self::ManifestReference(_) => FormatVersion::V1,
        }
    }

    fn named_feature(&self) -> Option<Feature> {
        match self {
            Self::Cluster(cluster) if cluster.encryption.is_some() => Some(Feature::Encryption),
            Self::Revision(_) => Some(Feature::Revisions),
            Self::VolumeBinding(_) => Some(Feature::VolumeBindings),
            Self::Service(service) if service.rebalance.is_some() => Some(Feature::Rebalancing),
            Self::Service(service) if service.pending.is_some() => Some(Feature::PendingUpdates),
            Self::Service(service) if service.schedule_status.is_some() => Some(Feature::ScheduledJobs),
            Self::Task(task) if task.run.is_some() => Some(Feature::ScheduledJobs),
            Self::Service(service)
                if service
                    .spec
                    .endpoint
                    .ports
                    .iter()
                    .chain(&service.endpoint.ports)
                    .any(model::PortSpec::is_restricted) =>
            {
                Some(Feature::HostAddresses)
            }
            Self::Task(task) if !task.volumes.is_empty() => Some(Feature::VolumeBindings),
            Self::Service(service)
                if service.stored_specs().any(|spec| is_fenced(&spec.labels.extensions().task)) =>
            {
                Some(Feature::Fencing)
            }
            Self::TaskTemplate(spec) if is_fenced(spec.service_labels.extensions()) => Some(Feature::Fencing),
            Self::Service(service) if service.stored_specs().any(|spec| is_strict(&spec.endpoint)) => {
                Some(Feature::StrictTraefik)
            }
            Self::Service(service) if !service.middleware_bindings.is_empty() => Some(Feature::StrictTraefik),
            Self::TaskTemplate(spec) if is_strict(&spec.endpoint) => Some(Feature::StrictTraefik),
            Self::Cluster(cluster) if cluster.spec.labels.extensions().is_traefik_strict() => {
                Some(Feature::StrictTraefik)
            }
            Self::Service(service)
                if service.stored_specs().any(|spec| resource_feature(&spec.task).is_some()) =>
            {
                service.stored_specs().find_map(|spec| resource_feature(&spec.task))
            }
            Self::TaskTemplate(spec) if resource_feature(&spec.task).is_some() => {
                resource_feature(&spec.task)
            }
            Self::Certificate(it) if it.is_renewal_requested || !it.revocations.is_empty() => {
                Some(Feature::CertificateRequests)
            }
            Self::Certificate(_) => Some(Feature::Routes),
            Self::Cluster(cluster) if cluster.acme_account.is_some() => Some(Feature::Routes),
            Self::Service(service)
                if service.stored_specs().any(|spec| spec.endpoint.route_format.is_some()) =>
            {
                Some(Feature::Routes)
            }
            Self::TaskTemplate(spec) if spec.endpoint.route_format.is_some() => Some(Feature::Routes),
            Self::Cluster(cluster) if !cluster.users.is_empty() => Some(Feature::Users),
            Self::Cluster(_)
            | Self::Node(_)
            | Self::Service(_)
            | Self::TaskTemplate(_)
            | Self::Task(_)
            | Self::Network(_)
            | Self::Secret(_) => None,
            Self::ManifestReference(_) => Some(Feature::ImageRegistry),
        }
    }

    /// Returns the oldest format version that can store the object.
    pub fn format_version(&self) -> FormatVersion {
        self.feature().map_or(FormatVersion::V1, Feature::format_version)
    }
}

fn resource_feature(task: &TaskSpec) -> Option<Feature> {
    let resources = task.resources.as_ref()?;
    if resources.configures_swap() {
        return Some(Feature::Swap);
    }
    resources.reserves_by_name().then_some(Feature::NamedReservations)
}

fn is_strict(endpoint: &model::EndpointSpec) -> bool {
    endpoint.route_format == Some(model::LabelFormat::StrictTraefik)
}

fn is_fenced(extensions: &TaskExtensions) -> bool {
    extensions.fencing_timeout.is_some()
}

impl Change {
    /// Returns the newest feature that the change uses.
    pub fn feature(&self) -> Option<Feature> {
        match self {
            Self::Put(object) => object.feature(),
            Self::Delete(key, _) => match key {
                Key::Cluster(_)
                | Key::Node(_)
                | Key::Service(_)
                | Key::TaskTemplate(_)
                | Key::Task(_)
                | Key::Network(_)
                | Key::Secret(_) => None,
                Key::ManifestReference(_) => Some(Feature::ImageRegistry),
                Key::Revision(_) => Some(Feature::Revisions),
                Key::Certificate(_) => Some(Feature::Routes),
                Key::VolumeBinding(_) => Some(Feature::VolumeBindings),
            },
        }
    }

    /// Returns the oldest format version that can apply the change.
    pub fn format_version(&self) -> FormatVersion {
        self.feature().map_or(FormatVersion::V1, Feature::format_version)
    }
}

impl View {
    /// Returns the format version that a manager of this cluster must support. It never decreases: the log may
    /// contain objects that were deleted since.
    pub fn format_version(&self) -> FormatVersion {
        self.format_version
    }

    /// Records that the log has required this version, as a snapshot states.
    pub fn raise_format_version(&mut self, version: FormatVersion) {
        self.format_version = self.format_version.max(version);
    }

    /// Refuses a change that starts to use a feature which not all managers support. Objects that use it already
    /// remain writable. `proposer` is the node of this binary, which need not have reported its version yet.
    pub fn check_support(&self, change: &Change, proposer: Option<NodeId>) -> Result<(), UpgradeRequired> {
        let Some(feature) = change.feature() else { return Ok(()) };
        let required = feature.format_version();
        // The planner binds volumes and copies labels by itself, also while a new manager has not reported its version.
        let is_in_use = matches!(feature, Feature::Revisions | Feature::VolumeBindings | Feature::Labels(_))
            && self.format_version >= required;
        if is_in_use || self.get(change.key()).is_some_and(|current| current.format_version() >= required) {
            return Ok(());
        }
        let describe_if_older = |node: &Node| match node.format_version() {
            Some(version) if version >= required => None,
            Some(version) => Some(format!("{} (format version {version})", node.name())),
            None => Some(format!("{} (has not reported its version)", node.name())),
        };
        let others = self.managers().filter(|node| Some(node.id) != proposer);
        let managers: Vec<String> = others.filter_map(|node| describe_if_older(node)).collect();
        if managers.is_empty() { Ok(()) } else { Err(UpgradeRequired { feature, managers }) }
    }

    /// Returns `true` if all managers have reported that they support a feature, or the cluster requires it of them.
    pub fn supports(&self, feature: Feature) -> bool {
        let required = feature.format_version();
        self.format_version >= required || self.managers().all(|node| node.format_version() >= Some(required))
    }
}
