//! The objects of the store and their keys.

use std::fmt;
use std::sync::Arc;

use model::{
    BackupRecord, BackupRecordId, Certificate, CertificateId, Cluster, ClusterId, ImageTag, ImageTagId,
    KeptImage, KeptImageId, ManifestReference, ManifestReferenceId, Meta, Network, NetworkId, Node, NodeId,
    Release, ReleaseId, Revision, RevisionId, Secret, SecretId, Service, ServiceId, StackRecord,
    StackRecordId, Standby, StandbyId, Task, TaskId, TaskTemplate, TaskTemplateId, VolumeBinding,
    VolumeBindingId, VolumeOperation, VolumeOperationId,
};

/// An object of the cluster. All views that contain it share the allocation.
#[derive(Debug, Clone, PartialEq)]
pub enum Object {
    Cluster(Arc<Cluster>),
    Node(Arc<Node>),
    Service(Arc<Service>),
    /// A version of a service's task template.
    TaskTemplate(Arc<TaskTemplate>),
    Task(Arc<Task>),
    Network(Arc<Network>),
    /// A secret or a config.
    Secret(Arc<Secret>),
    /// A manifest or tag of the image registry.
    ManifestReference(Arc<ManifestReference>),
    ImageTag(Arc<ImageTag>),
    Certificate(Arc<Certificate>),
    StackRecord(Arc<StackRecord>),
    BackupRecord(Arc<BackupRecord>),
    VolumeOperation(Arc<VolumeOperation>),
    Standby(Arc<Standby>),
    Revision(Arc<Revision>),
    Release(Arc<Release>),
    KeptImage(Arc<KeptImage>),
    VolumeBinding(Arc<VolumeBinding>),
}

/// The key of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    Cluster(ClusterId),
    Node(NodeId),
    Service(ServiceId),
    /// A version of a service's task template.
    TaskTemplate(TaskTemplateId),
    Task(TaskId),
    Network(NetworkId),
    /// A secret or a config.
    Secret(SecretId),
    /// A manifest or tag of the image registry.
    ManifestReference(ManifestReferenceId),
    ImageTag(ImageTagId),
    Certificate(CertificateId),
    StackRecord(StackRecordId),
    BackupRecord(BackupRecordId),
    VolumeOperation(VolumeOperationId),
    Standby(StandbyId),
    Revision(RevisionId),
    Release(ReleaseId),
    KeptImage(KeptImageId),
    VolumeBinding(VolumeBindingId),
}

impl Object {
    /// Returns the key of the object.
    pub fn key(&self) -> Key {
        match self {
            Self::Cluster(cluster) => Key::Cluster(cluster.id),
            Self::Node(node) => Key::Node(node.id),
            Self::Service(service) => Key::Service(service.id),
            Self::TaskTemplate(spec) => Key::TaskTemplate(spec.id),
            Self::Task(task) => Key::Task(task.id),
            Self::Network(network) => Key::Network(network.id),
            Self::Secret(secret) => Key::Secret(secret.id),
            Self::ManifestReference(reference) => Key::ManifestReference(reference.id),
            Self::ImageTag(tag) => Key::ImageTag(tag.id),
            Self::Certificate(certificate) => Key::Certificate(certificate.id),
            Self::StackRecord(record) => Key::StackRecord(record.id),
            Self::BackupRecord(record) => Key::BackupRecord(record.id),
            Self::VolumeOperation(operation) => Key::VolumeOperation(operation.id),
            Self::Standby(standby) => Key::Standby(standby.id),
            Self::Revision(revision) => Key::Revision(revision.id),
            Self::Release(release) => Key::Release(release.id),
            Self::KeptImage(image) => Key::KeptImage(image.id),
            Self::VolumeBinding(binding) => Key::VolumeBinding(binding.id),
        }
    }

    /// Returns the version and timestamps of the object.
    pub fn meta(&self) -> Meta {
        match self {
            Self::Cluster(cluster) => cluster.meta,
            Self::Node(node) => node.meta,
            Self::Service(service) => service.meta,
            Self::TaskTemplate(spec) => spec.meta,
            Self::Task(task) => task.meta,
            Self::Network(network) => network.meta,
            Self::Secret(secret) => secret.meta,
            Self::ManifestReference(reference) => reference.meta,
            Self::ImageTag(tag) => tag.meta,
            Self::Certificate(certificate) => certificate.meta,
            Self::StackRecord(record) => record.meta,
            Self::BackupRecord(record) => record.meta,
            Self::VolumeOperation(operation) => operation.meta,
            Self::Standby(standby) => standby.meta,
            Self::Revision(revision) => revision.meta,
            Self::Release(release) => release.meta,
            Self::KeptImage(image) => image.meta,
            Self::VolumeBinding(binding) => binding.meta,
        }
    }

    /// Returns the object with other metadata. It is only copied if the metadata differs and the allocation is
    /// shared.
    pub fn with_meta(mut self, meta: Meta) -> Self {
        if self.meta() == meta {
            return self;
        }
        match &mut self {
            Self::Cluster(cluster) => Arc::make_mut(cluster).meta = meta,
            Self::Node(node) => Arc::make_mut(node).meta = meta,
            Self::Service(service) => Arc::make_mut(service).meta = meta,
            Self::TaskTemplate(spec) => Arc::make_mut(spec).meta = meta,
            Self::Task(task) => Arc::make_mut(task).meta = meta,
            Self::Network(network) => Arc::make_mut(network).meta = meta,
            Self::Secret(secret) => Arc::make_mut(secret).meta = meta,
            Self::ManifestReference(reference) => Arc::make_mut(reference).meta = meta,
            Self::ImageTag(tag) => Arc::make_mut(tag).meta = meta,
            Self::Certificate(certificate) => Arc::make_mut(certificate).meta = meta,
            Self::StackRecord(record) => Arc::make_mut(record).meta = meta,
            Self::BackupRecord(record) => Arc::make_mut(record).meta = meta,
            Self::VolumeOperation(operation) => Arc::make_mut(operation).meta = meta,
            Self::Standby(standby) => Arc::make_mut(standby).meta = meta,
            Self::Revision(revision) => Arc::make_mut(revision).meta = meta,
            Self::Release(release) => Arc::make_mut(release).meta = meta,
            Self::KeptImage(image) => Arc::make_mut(image).meta = meta,
            Self::VolumeBinding(binding) => Arc::make_mut(binding).meta = meta,
        }
        self
    }
}

impl Key {
    /// Returns the id of a service, or that of the service of a revision.
    pub fn service(self) -> Option<ServiceId> {
        let (Self::Service(service) | Self::Revision(RevisionId { service, .. })) = self else { return None };
        Some(service)
    }

    /// Returns the name of this kind of object.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Cluster(_) => "cluster",
            Self::Node(_) => "node",
            Self::Service(_) => "service",
            Self::TaskTemplate(_) => "spec",
            Self::Task(_) => "task",
            Self::Network(_) => "network",
            Self::Secret(_) => "secret or config",
            Self::ManifestReference(_) => "manifest reference",
            Self::ImageTag(_) => "image tag",
            Self::Certificate(_) => "certificate",
            Self::StackRecord(_) => "stack record",
            Self::BackupRecord(_) => "backup record",
            Self::VolumeOperation(_) => "volume operation",
            Self::Standby(_) => "standby",
            Self::Revision(_) => "revision",
            Self::Release(_) => "release",
            Self::KeptImage(_) => "kept image",
            Self::VolumeBinding(_) => "volume binding",
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.kind())?;
        match self {
            Self::Cluster(id) => write!(f, "{id}"),
            Self::Node(id) => write!(f, "{id}"),
            Self::Service(id) => write!(f, "{id}"),
            Self::TaskTemplate(id) => write!(f, "{} of service {}", id.version.0, id.service),
            Self::Task(id) => write!(f, "{id}"),
            Self::Network(id) => write!(f, "{id}"),
            Self::Secret(id) => write!(f, "{id}"),
            Self::ManifestReference(id) => write!(f, "{id}"),
            Self::ImageTag(id) => write!(f, "{id}"),
            Self::Certificate(id) => write!(f, "{id}"),
            Self::StackRecord(id) => write!(f, "{id}"),
            Self::BackupRecord(id) => write!(f, "{id}"),
            Self::VolumeOperation(id) => write!(f, "{id}"),
            Self::Standby(id) => write!(f, "{id}"),
            Self::Revision(id) => write!(f, "{} of service {}", id.number, id.service),
            Self::Release(id) => write!(f, "{id}"),
            Self::KeptImage(id) => write!(f, "{id}"),
            Self::VolumeBinding(id) => write!(f, "{id}"),
        }
    }
}

macro_rules! from {
    ($($kind:ident),*) => {$(
        impl From<$kind> for Object {
            fn from(object: $kind) -> Self {
                Self::$kind(Arc::new(object))
            }
        }

        impl From<Arc<$kind>> for Object {
            fn from(object: Arc<$kind>) -> Self {
                Self::$kind(object)
            }
        }
    )*};
}

from!(
    Cluster,
    Node,
    Service,
    TaskTemplate,
    Task,
    Network,
    Secret,
    ManifestReference,
    ImageTag,
    Certificate,
    StackRecord,
    BackupRecord,
    VolumeOperation,
    Standby,
    Revision,
    Release,
    KeptImage,
    VolumeBinding
);

macro_rules! key_from {
    ($($kind:ident($id:ident)),*) => {$(
        impl From<$id> for Key {
            fn from(id: $id) -> Self {
                Self::$kind(id)
            }
        }
    )*};
}

key_from!(
    Cluster(ClusterId),
    Node(NodeId),
    Service(ServiceId),
    TaskTemplate(TaskTemplateId),
    Task(TaskId),
    Network(NetworkId),
    Secret(SecretId),
    ManifestReference(ManifestReferenceId),
    ImageTag(ImageTagId),
    Certificate(CertificateId),
    StackRecord(StackRecordId),
    BackupRecord(BackupRecordId),
    VolumeOperation(VolumeOperationId),
    Standby(StandbyId),
    Revision(RevisionId),
    Release(ReleaseId),
    KeptImage(KeptImageId),
    VolumeBinding(VolumeBindingId)
);
