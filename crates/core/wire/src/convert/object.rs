//! Conversion of objects of any kind.

use model::{Cluster, Service, TaskTemplate};
use store::Object;

use crate::field::{convert_message, required};
use crate::{Error, pb};

impl From<&Object> for pb::Object {
    fn from(object: &Object) -> Self {
        use pb::object::Kind;
        let kind = match object {
            Object::Cluster(cluster) => Kind::Cluster(Box::new(cluster.as_ref().into())),
            Object::Node(node) => Kind::Node(node.as_ref().into()),
            Object::Service(service) => Kind::Service(Box::new(service.as_ref().into())),
            Object::TaskTemplate(spec) => Kind::TaskTemplate(Box::new(spec.as_ref().into())),
            Object::Task(task) => Kind::Task(task.as_ref().into()),
            Object::Network(network) => Kind::Network(network.as_ref().into()),
            Object::Secret(secret) => Kind::Secret(secret.as_ref().into()),
            Object::Revision(revision) => Kind::Revision(Box::new(revision.as_ref().into())),
            Object::StackRecord(record) => Kind::StackRecord(record.as_ref().into()),
            Object::VolumeOperation(operation) => Kind::VolumeOperation(operation.as_ref().into()),
            Object::BackupRecord(record) => Kind::BackupRecord(record.as_ref().into()),
            Object::Certificate(certificate) => Kind::Certificate(certificate.as_ref().into()),
            Object::Release(release) => Kind::Release(Box::new(release.as_ref().into())),
            Object::KeptImage(image) => Kind::KeptImage(image.as_ref().into()),
            Object::VolumeBinding(binding) => Kind::VolumeBinding(binding.as_ref().into()),
            Object::ManifestReference(reference) => Kind::ManifestReference(reference.as_ref().into()),
            Object::ImageTag(tag) => Kind::ImageTag(tag.as_ref().into()),
        };
        Self { kind: Some(kind) }
    }
}

impl TryFrom<pb::Object> for Object {
    type Error = Error;

    fn try_from(object: pb::Object) -> Result<Self, Error> {
        use pb::object::Kind;
        let pb::Object { kind } = object;
        Ok(match required(kind, "kind")? {
            Kind::Cluster(cluster) => convert_message::<_, Cluster>(*cluster, "cluster")?.into(),
            Kind::Node(node) => convert_message::<_, model::Node>(node, "node")?.into(),
            Kind::Service(service) => convert_message::<_, Service>(*service, "service")?.into(),
            Kind::TaskTemplate(spec) => convert_message::<_, TaskTemplate>(*spec, "task_template")?.into(),
            Kind::Task(task) => convert_message::<_, model::Task>(task, "task")?.into(),
            Kind::Network(network) => convert_message::<_, model::Network>(network, "network")?.into(),
            Kind::Secret(secret) => convert_message::<_, model::Secret>(secret, "secret")?.into(),
            Kind::Revision(revision) => convert_message::<_, model::Revision>(*revision, "revision")?.into(),
            Kind::VolumeOperation(operation) => {
                convert_message::<_, model::VolumeOperation>(operation, "volume_operation")?.into()
            }
            Kind::BackupRecord(record) => {
                convert_message::<_, model::BackupRecord>(record, "backup_record")?.into()
            }
            Kind::StackRecord(record) => {
                convert_message::<_, model::StackRecord>(record, "stack_record")?.into()
            }
            Kind::Certificate(certificate) => {
                convert_message::<_, model::Certificate>(certificate, "certificate")?.into()
            }
            Kind::Release(release) => convert_message::<_, model::Release>(*release, "release")?.into(),
            Kind::KeptImage(image) => convert_message::<_, model::KeptImage>(image, "kept_image")?.into(),
            Kind::VolumeBinding(binding) => {
                convert_message::<_, model::VolumeBinding>(binding, "volume_binding")?.into()
            }
            Kind::ImageTag(tag) => convert_message::<_, model::ImageTag>(tag, "image_tag")?.into(),
            Kind::ManifestReference(reference) => {
                convert_message::<_, model::ManifestReference>(reference, "manifest_reference")?.into()
            }
        })
    }
}
