//! Validation of the names of services and networks, with Swarm's rules.

use crate::Invalid;

/// The maximum length of a service's or network's name.
const LENGTH_MAX: usize = 63;

/// Checks the name of a service or network: letters and digits, with `-` and `_` inside, at most 63 characters.
pub fn check_name(name: &str) -> Result<(), Invalid> {
    let edge = |byte: Option<u8>| byte.is_some_and(|byte| byte.is_ascii_alphanumeric());
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    if !edge(name.bytes().next()) || !edge(name.bytes().last()) || !name.bytes().all(is_allowed) {
        return Err(Invalid::because(format!(
            "invalid name {name:?}: name must be valid as a DNS name component: only letters, digits, '-' and '_' \
             are allowed, and it starts and ends with a letter or digit"
        )));
    }
    if name.len() > LENGTH_MAX {
        return Err(Invalid::because(format!(
            "name must be {LENGTH_MAX} characters or fewer, {name:?} has {}",
            name.len()
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_validation_matches_swarm() {
        for valid_name in ["web", "a", "a-b", "a__b", "Web1", "1web"] {
            assert_eq!(check_name(valid_name), Ok(()), "{valid_name}");
        }
        for bad in ["", "-web", "web-", "_a", "a.b", "a b", "naïve"] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
        assert!(check_name(&"a".repeat(63)).is_ok());
        assert!(check_name(&"a".repeat(64)).is_err());
    }
}
