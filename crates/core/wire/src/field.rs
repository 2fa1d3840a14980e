//! Conversion of single message fields, with the field's name in errors.

mod collection;
mod scalar;

use crate::Error;

/// A value of `model` that is encoded as a message field of the type `P`.
///
/// `scalar.rs` and `collection.rs` have the general implementations. Those for messages and enums come from `nested!`
/// and `enums!`.
pub(crate) trait Field<P>: Sized {
    /// Returns the value of the field.
    fn encode(&self) -> P;

    /// Converts the value of the field. The path in an error is relative to the field, and empty for the field itself.
    fn decode(value: P) -> Result<Self, Error>;
}

/// Converts the value of the field with this name.
pub(crate) fn decode<P, M: Field<P>>(value: P, field: &'static str) -> Result<M, Error> {
    M::decode(value).map_err(|error| error.within(field))
}

/// Converts a message, without adding to the path in an error.
pub(crate) fn convert<P, M>(value: P) -> Result<M, Error>
where
    P: TryInto<M>,
    Error: From<P::Error>,
{
    Ok(value.try_into()?)
}

/// Returns the value of a required field.
pub(crate) fn required<T>(value: Option<T>, field: &'static str) -> Result<T, Error> {
    value.ok_or_else(|| Error::field(field, "is missing, or is of a kind that this version does not know"))
}

/// Converts a required message.
pub(crate) fn convert_required<P, M>(value: Option<P>, field: &'static str) -> Result<M, Error>
where
    P: TryInto<M>,
    Error: From<P::Error>,
{
    convert_message(required(value, field)?, field)
}

/// Converts an optional message.
pub(crate) fn convert_optional<P, M>(value: Option<P>, field: &'static str) -> Result<Option<M>, Error>
where
    P: TryInto<M>,
    Error: From<P::Error>,
{
    value.map(|value| convert_message(value, field)).transpose()
}

/// Converts a message.
pub(crate) fn convert_message<P, M>(value: P, field: &'static str) -> Result<M, Error>
where
    P: TryInto<M>,
    Error: From<P::Error>,
{
    convert(value).map_err(|error| error.within(field))
}

/// Converts a list of messages.
pub(crate) fn convert_list<P, M>(values: Vec<P>, field: &'static str) -> Result<Vec<M>, Error>
where
    P: TryInto<M>,
    Error: From<P::Error>,
{
    let convert = |(at, value): (usize, P)| {
        value.try_into().map_err(|error| Error::from(error).within(&format!("{field}[{at}]")))
    };
    values.into_iter().enumerate().map(convert).collect()
}

/// Converts a number to a smaller type.
pub(crate) fn convert_number<N: TryFrom<u32>>(value: u32, field: &'static str) -> Result<N, Error> {
    N::try_from(value).map_err(|_| Error::field(field, format!("{value} is too large")))
}

/// An enum that is encoded as a number.
pub(crate) trait Choice: Sized {
    /// Returns the variant with this number, if this version knows it.
    fn from_number(number: i32) -> Option<Self>;
}

/// Converts a number to an enum.
pub(crate) fn convert_enum<C: Choice>(number: i32, field: &'static str) -> Result<C, Error> {
    C::from_number(number).ok_or_else(|| Error::field(field, format!("the value {number} is unknown")))
}

/// Returns the messages for a list.
pub(crate) fn to_messages<'a, M, P: From<&'a M>>(items: &'a [M]) -> Vec<P> {
    items.iter().map(P::from).collect()
}

/// Returns the message for an optional value.
pub(crate) fn to_optional_message<'a, M, P: From<&'a M>>(item: &'a Option<M>) -> Option<P> {
    item.as_ref().map(P::from)
}
