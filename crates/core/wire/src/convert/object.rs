//! Conversion of objects of any kind, and of their keys.

use store::{Key, Object};

use crate::field::{convert_message, required};
use crate::{Error, pb};

/// Converts [`Key`] and [`Object`] from one list of the kinds, each with the name of its field in the messages.
///
/// `build.rs` decides which kinds are boxed in [`pb::Object`].
macro_rules! kinds {
    (inline { $($kind:ident as $field:ident,)* } boxed { $($boxed:ident as $boxed_field:ident,)* }) => {
        kinds!(@keys $($kind as $field,)* $($boxed as $boxed_field,)*);

        impl From<&Object> for pb::Object {
            fn from(object: &Object) -> Self {
                use pb::object::Kind;
                let kind = match object {
                    $(Object::$kind(object) => Kind::$kind(object.as_ref().into()),)*
                    $(Object::$boxed(object) => Kind::$boxed(Box::new(object.as_ref().into())),)*
                };
                Self { kind: Some(kind) }
            }
        }

        impl TryFrom<pb::Object> for Object {
            type Error = Error;

            fn try_from(pb::Object { kind }: pb::Object) -> Result<Self, Error> {
                use pb::object::Kind;
                Ok(match required(kind, "kind")? {
                    $(Kind::$kind(object) => {
                        convert_message::<_, model::$kind>(object, stringify!($field))?.into()
                    })*
                    $(Kind::$boxed(object) => {
                        convert_message::<_, model::$boxed>(*object, stringify!($boxed_field))?.into()
                    })*
                })
            }
        }
    };

    (@keys $($kind:ident as $field:ident,)*) => {
        impl From<Key> for pb::Key {
            fn from(key: Key) -> Self {
                let kind = match key {
                    $(Key::$kind(id) => pb::key::Kind::$kind(id.into()),)*
                };
                Self { kind: Some(kind) }
            }
        }

        impl TryFrom<pb::Key> for Key {
            type Error = Error;

            fn try_from(pb::Key { kind }: pb::Key) -> Result<Self, Error> {
                Ok(match required(kind, "kind")? {
                    $(pb::key::Kind::$kind(id) => Self::$kind(convert_message(id, stringify!($field))?),)*
                })
            }
        }
    };
}

kinds! {
    inline {
        BackupRecord as backup_record,
        Certificate as certificate,
        ImageTag as image_tag,
        KeptImage as kept_image,
        ManifestReference as manifest_reference,
        Network as network,
        Node as node,
        Secret as secret,
        StackRecord as stack_record,
        Standby as standby,
        Task as task,
        VolumeBinding as volume_binding,
        VolumeOperation as volume_operation,
    }
    boxed {
        Cluster as cluster,
        Release as release,
        Revision as revision,
        Service as service,
        TaskTemplate as task_template,
    }
}
