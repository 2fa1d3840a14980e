//! Labels whose values are credentials.

/// The parts of their names, in lower case: the users of a route, and headers that a proxy adds to requests.
const CONFIDENTIAL_PARTS: [&str; 6] = [
    ".basic_auth",
    ".basicauth.users",
    ".digestauth.users",
    ".auth.basic",
    ".auth.digest",
    ".customrequestheaders.",
];

/// Returns `true` if only those who may change an object get the value of this label.
pub fn is_confidential_label(label: &str) -> bool {
    let label = label.to_ascii_lowercase();
    CONFIDENTIAL_PARTS.iter().any(|part| label.contains(part))
}
