//! Conversions between `model` and the generated messages.
//!
//! Encoding is infallible; decoding refuses values that this version does not know. Each conversion names every field
//! on both sides, so that a new field does not compile until it is handled.

/// Converts between a type and a message with the same fields, in both directions.
macro_rules! same {
    ($name:ident { $($field:ident),* $(,)? }) => {
        impl From<&model::$name> for crate::pb::$name {
            fn from(value: &model::$name) -> Self {
                let model::$name { $($field),* } = value;
                Self { $($field: Clone::clone($field)),* }
            }
        }

        impl From<crate::pb::$name> for model::$name {
            fn from(value: crate::pb::$name) -> Self {
                let crate::pb::$name { $($field),* } = value;
                Self { $($field),* }
            }
        }
    };
}

mod assignment;
mod backup;
mod certificate;
mod change;
mod cluster;
mod container;
mod dns_name;
mod encryption;
mod endpoint;
mod enums;
mod error_detail;
mod id;
mod image_tag;
mod kept_image;
mod manifest_reference;
mod meta;
mod mount;
mod network;
mod node;
mod object;
mod placement;
mod policy;
mod rebalance;
mod release;
mod request_check;
mod resources;
mod restart;
mod revision;
mod routes;
mod run;
mod secret;
mod service;
pub(crate) mod service_revisions;
mod stack_record;
mod task;
mod task_template;
mod update;
mod volume;
mod volume_operation;
