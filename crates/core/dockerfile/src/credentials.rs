//! Credentials in URLs, which must reach neither messages nor the history of an image.

/// Replaces the credentials of all URLs in a text. For HTTP, a user name alone may be a token.
pub fn mask_credentials(text: &str) -> String {
    let mut parts = text.split("://");
    let mut masked = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let authority =
            part.split(|letter: char| letter == '/' || letter.is_whitespace()).next().unwrap_or(part);
        match authority.rfind('@').filter(|at| !masked.ends_with("ssh") || part[..*at].contains(':')) {
            Some(at) => masked.extend(["://xxxxx", &part[at..]]),
            None => masked.extend(["://", part]),
        }
    }
    masked
}
