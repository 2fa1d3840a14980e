//! Labels whose values are credentials.

use label::{Group, Type};

/// Parts of the names of labels outside of the catalogue, such as Traefik's, in lower case: the users of a route,
/// headers that a proxy adds to requests, and misspellings or copies of the URL of the webhook.
const CONFIDENTIAL_PARTS: [&str; 8] = [
    ".basic_auth",
    ".basicauth.users",
    ".digestauth.users",
    ".auth.basic",
    ".auth.digest",
    ".customrequestheaders.",
    ".request_headers",
    label::WEBHOOK_URL.name,
];

/// Returns `true` if only those who may change an object get the value of this label.
pub fn is_confidential_label(name: &str) -> bool {
    // Masking asks for each field of a response.
    if !name.contains('.') {
        return false;
    }
    let name = name.to_ascii_lowercase();
    let entry = match label::split_option_set(&name) {
        Some((_, option)) => Group::Route.find(option),
        None => label::find(&name),
    };
    match entry {
        Some(entry) => matches!(entry.value, Type::Credential(_)),
        None => CONFIDENTIAL_PARTS.iter().any(|part| name.contains(part)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_of_the_catalogue_are_confidential_by_their_type() {
        for (name, expected) in [
            ("drover.webhook.url", true),
            ("drover.webhook.url.old", true),
            ("drover.routes.a.request_headers", true),
            ("drover.options.a.basic_auth", true),
            ("drover.options.basic_auth.allow", false),
            ("traefik.http.middlewares.a.basicAuth.users", true),
        ] {
            assert_eq!(is_confidential_label(name), expected, "{name}");
        }
    }
}
