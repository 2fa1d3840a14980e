//! Conversions between `model` and the generated messages.
//!
//! Encoding is infallible; decoding refuses values that this version does not know. Each conversion names every field
//! on both sides, so that a new field does not compile until it is handled.
//!
//! | The type and its message | Conversion |
//! |---|---|
//! | have fields of the same names and types | `same!`, whose decoding cannot fail |
//! | have fields that correspond one to one | `messages!` |
//! | are a map and the message for one of its entries | `entries!` |
//! | differ otherwise, as with a `oneof` or an older format | written by hand, and listed in `nested!` if `messages!` needs it |

/// Implements `From<&X> for pb::X` and `TryFrom<pb::X> for X` from one list of the fields of `X`.
///
/// The types of a field on both sides select its conversion: see [`Field`](crate::field::Field).
///
/// ```text
/// messages! {
///     Port {
///         name,                      // the same name in the message
///         mode as traffic,           // another name in the message
///         number with port_or_zero;  // converted by `encode` and `decode` of this module
///         timeouts: Timeouts { connect, idle as idle_timeout }  // a struct whose fields are directly in the message
///     }
/// }
/// ```
macro_rules! messages {
    ($($name:ident {
        $($field:ident $(as $renamed:ident)? $(with $codec:ident)?),* $(,)?
        $(; $group:ident: $group_type:ident { $($inner:ident $(as $inner_renamed:ident)?),* $(,)? })?
    })*) => {$(
        impl From<&$name> for crate::pb::$name {
            fn from(value: &$name) -> Self {
                let $name { $($field,)* $($group: $group_type { $($inner),* })? } = value;
                $(let $field = messages!(@encode $field $($codec)?);)*
                $($(let $inner = messages!(@encode $inner);)*)?
                Self { $($($renamed:)? $field,)* $($($($inner_renamed:)? $inner,)*)? }
            }
        }

        impl TryFrom<crate::pb::$name> for $name {
            type Error = crate::Error;

            fn try_from(message: crate::pb::$name) -> Result<Self, crate::Error> {
                let crate::pb::$name { $($($renamed:)? $field,)* $($($($inner_renamed:)? $inner,)*)? } = message;
                Ok(Self {
                    $($field: messages!(@decode $field, messages!(@name $($renamed)? $field) $(, $codec)?)?,)*
                    $($group: $group_type {
                        $($inner: messages!(@decode $inner, messages!(@name $($inner_renamed)? $inner))?,)*
                    })?
                })
            }
        }

        nested!($name as crate::pb::$name);
    )*};

    (@encode $value:ident) => { crate::field::Field::encode($value) };
    (@encode $value:ident $codec:ident) => { $codec::encode($value) };
    (@decode $value:ident, $name:expr) => { crate::field::decode($value, $name) };
    (@decode $value:ident, $name:expr, $codec:ident) => { $codec::decode($value).map_err(|error| error.within($name)) };
    // Errors use the name in the message.
    (@name $in_message:ident $($in_model:ident)?) => { stringify!($in_message) };
}

/// Lets `messages!` convert a map that is encoded as a list with a message for each entry.
///
/// ```text
/// entries! { User { name: String => { role, grants with grant_texts } } }  // the value is the struct `User`
/// entries! { Keeper { node: NodeId => state: KeeperState } }               // the value is one field
/// ```
macro_rules! entries {
    ($name:ident { $key:ident: $key_type:ty => { $($field:ident $(with $codec:ident)?),* $(,)? } }) => {
        entries!(@impl $name, $key_type, $name, ($key, $name { $($field),* }), $key, $($field $($codec)?),*);
    };
    ($name:ident { $key:ident: $key_type:ty => $value:ident: $value_type:ty }) => {
        entries!(@impl $name, $key_type, $value_type, ($key, $value), $key, $value);
    };

    // `$entry` is a pattern when encoding, and an expression when decoding.
    (@impl $name:ident, $key:ty, $value:ty, $entry:tt, $($field:ident $($codec:ident)?),*) => {
        impl From<(&$key, &$value)> for crate::pb::$name {
            fn from($entry: (&$key, &$value)) -> Self {
                Self { $($field: messages!(@encode $field $($codec)?)),* }
            }
        }

        impl TryFrom<crate::pb::$name> for ($key, $value) {
            type Error = crate::Error;

            fn try_from(message: crate::pb::$name) -> Result<Self, crate::Error> {
                let crate::pb::$name { $($field),* } = message;
                $(let $field = messages!(@decode $field, stringify!($field) $(, $codec)?)?;)*
                Ok($entry)
            }
        }
    };
}

/// Lets `messages!` convert fields of a type that has conversions to and from a message.
macro_rules! nested {
    ($($model:ty as $message:ty),* $(,)?) => {$(
        impl crate::field::Field<$message> for $model {
            fn encode(&self) -> $message {
                self.into()
            }

            fn decode(message: $message) -> Result<Self, crate::Error> {
                crate::field::convert(message)
            }
        }

        /// A required field: Protocol Buffers can omit any message.
        impl crate::field::Field<Option<$message>> for $model {
            fn encode(&self) -> Option<$message> {
                Some(self.into())
            }

            fn decode(message: Option<$message>) -> Result<Self, crate::Error> {
                crate::field::convert(crate::field::required(message, "")?)
            }
        }
    )*};
}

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

        nested!(model::$name as crate::pb::$name);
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
mod standby;
mod task;
mod task_template;
mod update;
mod volume;
mod volume_operation;
