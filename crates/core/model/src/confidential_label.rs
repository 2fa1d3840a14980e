//! Labels whose values are credentials.

/// The parts of their names, in lower case: the users of a route, headers that a proxy adds to requests, and the URL
/// of the webhook, which usually contains a token.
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
pub fn is_confidential_label(label: &str) -> bool {
    let label = label.to_ascii_lowercase();
    CONFIDENTIAL_PARTS.iter().any(|part| label.contains(part))
}
