//! Users of basic authentication, as `htpasswd` writes them.

use serde::{Deserialize, Serialize};

use crate::shorten;

/// Each step doubles the time of a check, which takes about a second at this cost.
const BCRYPT_COST_MAX: u32 = 14;
const USERS_MAX: usize = 1000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub name: String,
    pub scheme: HashScheme,
    /// The hash of the password, with its prefix.
    pub hash: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum HashScheme {
    /// `$2y$…`, of `htpasswd -B`.
    Bcrypt,
    /// `$apr1$…`, the default of `htpasswd`.
    Apr1,
    /// `{SHA}…`, of `htpasswd -s`.
    Sha1,
}

/// An error in a list of users. It never contains a hash, which may be a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UserError {
    #[error("it has no user: use the output of `htpasswd -nB NAME`")]
    Empty,
    #[error("a route can have {USERS_MAX} users")]
    TooMany,
    #[error("a user is not NAME:HASH: use the output of `htpasswd -nB NAME`")]
    Syntax,
    #[error("the password of {name} has the bcrypt cost {cost}: use 4 to {BCRYPT_COST_MAX}")]
    Cost { name: String, cost: String },
    #[error("the password of {name} has $$ for $, which is needed only in compose files")]
    DoubledDollar { name: String },
    #[error(
        "the password of {name} is not a hash of `htpasswd -nB NAME`; write $$ for each $ in a compose file, and \
         use single quotes in a shell"
    )]
    NotHashed { name: String },
}

/// Parses `NAME:HASH` items separated by commas or line ends.
pub(crate) fn parse(text: &str) -> Result<Vec<User>, UserError> {
    let items = text.split([',', '\n']).map(str::trim).filter(|item| !item.is_empty());
    let users: Vec<User> = items.take(USERS_MAX + 1).map(user).collect::<Result<_, _>>()?;
    match users.len() {
        0 => Err(UserError::Empty),
        1..=USERS_MAX => Ok(users),
        _ => Err(UserError::TooMany),
    }
}

fn user(item: &str) -> Result<User, UserError> {
    let Some((name, hash)) = item.split_once(':').filter(|(name, _)| !name.is_empty()) else {
        return Err(UserError::Syntax);
    };
    let scheme = scheme_of(name, hash)?;
    Ok(User { name: name.to_owned(), scheme, hash: hash.to_owned() })
}

fn scheme_of(name: &str, hash: &str) -> Result<HashScheme, UserError> {
    let is_encoded =
        |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./".contains(&byte));
    match hash.splitn(5, '$').collect::<Vec<_>>()[..] {
        ["", "2a" | "2b" | "2y", cost, rest] if cost.len() == 2 && rest.len() == 53 && is_encoded(rest) => {
            match cost.parse() {
                Ok(4..=BCRYPT_COST_MAX) => Ok(HashScheme::Bcrypt),
                _ => Err(UserError::Cost { name: shorten(name), cost: shorten(cost) }),
            }
        }
        ["", "apr1", salt, rest] if salt.len() <= 8 && rest.len() == 22 && is_encoded(rest) => {
            Ok(HashScheme::Apr1)
        }
        [single] if single.strip_prefix("{SHA}").is_some_and(|rest| rest.len() == 28) => Ok(HashScheme::Sha1),
        _ if hash.starts_with("$$") => Err(UserError::DoubledDollar { name: shorten(name) }),
        _ => Err(UserError::NotHashed { name: shorten(name) }),
    }
}
