//! Sets and removes headers.

use route::{Header, is_connection_header};

use crate::{Fields, Reply, RequestHead};

/// Returns `true` if a backend may take two names for the same. CGI, WSGI and PHP turn `-` and other signs into `_`.
pub(super) fn is_spelling_of(one: &str, other: &str) -> bool {
    let fold = |byte: u8| if byte.is_ascii_alphanumeric() { byte.to_ascii_lowercase() } else { b'-' };
    one.len() == other.len() && one.bytes().map(fold).eq(other.bytes().map(fold))
}

/// Returns `true` for the headers that belong to one message, and are neither copied to another nor removed.
pub(super) fn is_reserved(name: &str) -> bool {
    is_connection_header(name) || name.eq_ignore_ascii_case("host")
}

pub(super) fn remove_from_request(fields: &mut impl Fields, mut is_removed: impl FnMut(&str) -> bool) {
    fields.retain(|name| is_reserved(name) || !is_removed(name));
}

pub(super) fn change_request(headers: &[Header], head: &mut impl RequestHead) -> Result<(), Reply> {
    remove_from_request(head.fields_mut(), |name| headers.iter().any(|it| is_spelling_of(name, it.name())));
    for header in with_values(headers) {
        match header.is_host() {
            true => head.set_authority(header.value())?,
            false => head.fields_mut().append(header.name(), header.value().as_bytes()),
        }
    }
    Ok(())
}

pub(super) fn change_response(headers: &[Header], fields: &mut impl Fields) {
    fields.retain(|name| !headers.iter().any(|header| name.eq_ignore_ascii_case(header.name())));
    with_values(headers).for_each(|header| fields.append(header.name(), header.value().as_bytes()));
}

fn with_values(headers: &[Header]) -> impl Iterator<Item = &Header> {
    headers.iter().filter(|header| !header.value().is_empty())
}
