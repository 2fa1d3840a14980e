//! Basic authentication (RFC 7617) against the hashes of `htpasswd`.

use std::collections::HashMap;
use std::sync::OnceLock;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use ring::digest::{Digest, SHA1_FOR_LEGACY_USE_ONLY, SHA256, digest};
use route::{HashScheme, User};
use subtle::ConstantTimeEq;
use tokio::sync::Semaphore;

use crate::{Reply, apr1};

/// `htpasswd` accepts 255 bytes for each of name and password.
const CREDENTIALS_BYTES_MAX: usize = 1024;
/// Hashes are slow on purpose. Guessing passwords must not take more than one processor.
static HASHING: Semaphore = Semaphore::const_new(1);

pub(crate) struct BasicAuth {
    accounts: HashMap<String, Account>,
    /// Stands in for unknown users, so that the time does not tell them from known ones.
    any_user: Option<User>,
    challenge: String,
}

struct Account {
    user: User,
    /// The digest of the password once it was verified, so that only the first request is slow.
    verified: OnceLock<Digest>,
}

impl BasicAuth {
    pub(crate) fn new(users: &[User], realm: Option<&str>) -> BasicAuth {
        let account =
            |user: &User| (user.name.clone(), Account { user: user.clone(), verified: OnceLock::new() });
        let realm = realm.unwrap_or("restricted").replace('\\', r"\\").replace('"', "\\\"");
        let challenge = format!("Basic realm=\"{realm}\", charset=\"UTF-8\"");
        BasicAuth {
            accounts: users.iter().map(account).collect(),
            any_user: users.first().cloned(),
            challenge,
        }
    }

    /// Checks the value of `Authorization`, and returns the name of the user.
    pub(crate) async fn check(&self, authorization: Option<&[u8]>) -> Result<String, Reply> {
        if let Some((name, password)) = authorization.and_then(credentials)
            && self.is_valid(&name, password).await
        {
            return Ok(name);
        }
        let reply = Reply::new(401, "this route needs a user name and a password\n");
        Err(reply.with_field("WWW-Authenticate", &self.challenge))
    }

    async fn is_valid(&self, name: &str, password: Vec<u8>) -> bool {
        let (account, password_digest) = (self.accounts.get(name), digest(&SHA256, &password));
        let is_cached = || {
            let verified = account.and_then(|account| account.verified.get());
            verified.is_some_and(|verified| verified.as_ref().ct_eq(password_digest.as_ref()).into())
        };
        if is_cached() {
            return true;
        }
        let Ok(permit) = HASHING.acquire().await else { return false };
        // A browser sends many requests at once, which have waited for the first.
        if is_cached() {
            return true;
        }
        let Some(user) = account.map(|account| &account.user).or(self.any_user.as_ref()).cloned() else {
            return false;
        };
        let verifying = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            verify(&user, &password)
        });
        let is_correct = verifying.await.unwrap_or(false);
        account
            .filter(|_| is_correct)
            .map(|account| account.verified.get_or_init(|| password_digest))
            .is_some()
    }
}

/// Returns the name and the password.
fn credentials(authorization: &[u8]) -> Option<(String, Vec<u8>)> {
    let (scheme, encoded) = authorization.split_at_checked("Basic ".len())?;
    if !scheme.eq_ignore_ascii_case(b"Basic ") || encoded.len() > CREDENTIALS_BYTES_MAX {
        return None;
    }
    let mut name = BASE64_STANDARD.decode(encoded.trim_ascii()).ok()?;
    let password = name.split_off(name.iter().position(|byte| *byte == b':')? + 1);
    name.pop();
    Some((String::from_utf8(name).ok()?, password))
}

fn verify(user: &User, password: &[u8]) -> bool {
    let hash = match user.scheme {
        HashScheme::Bcrypt => return bcrypt::verify(password, &user.hash).unwrap_or(false),
        HashScheme::Apr1 => apr1::hash(password, &user.hash),
        HashScheme::Sha1 => {
            format!("{{SHA}}{}", BASE64_STANDARD.encode(digest(&SHA1_FOR_LEGACY_USE_ONLY, password)))
        }
    };
    hash.as_bytes().ct_eq(user.hash.as_bytes()).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The hashes are those of `htpasswd` and `openssl passwd`.
    #[tokio::test]
    async fn only_the_password_of_the_named_user_is_accepted() {
        let long = "a longer password, with more than sixteen bytes: é";
        for (scheme, hash, password) in [
            (HashScheme::Bcrypt, "$2y$04$0BO/Db2.UhJYkyg3.xzGHOsTag9HXzH4CHK/afVcQAG/YvT8QgHB2", "password"),
            (HashScheme::Apr1, "$apr1$salt$Xxd1irWT9ycqoYxGFn4cb.", "password"),
            (HashScheme::Apr1, "$apr1$12345678$LZnah4ni/fDAj7gvWE1gp0", long),
            (HashScheme::Sha1, "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", "password"),
        ] {
            let auth = BasicAuth::new(&[User { name: "a".into(), scheme, hash: hash.into() }], None);
            let correct = format!("a:{password}");

            for (credentials, expected) in [
                ("a:", false),
                (&correct, true),
                (&correct, true),
                ("a:x", false),
                (&format!("b:{password}"), false),
                ("a", false),
            ] {
                let value = format!("basic {}", BASE64_STANDARD.encode(credentials));

                assert_eq!(
                    auth.check(Some(value.as_bytes())).await.is_ok(),
                    expected,
                    "{hash} {credentials}"
                );
            }
            assert_eq!(auth.check(None).await.unwrap_err().status, 401);
        }
    }

    #[tokio::test]
    async fn correct_credentials_above_the_limit_are_refused() {
        // 768 bytes are 1,024 in Base64.
        for (bytes, expected) in [(768, None), (769, Some(401))] {
            let name = "a".repeat(bytes - ":password".len());
            let value = format!("Basic {}", BASE64_STANDARD.encode(format!("{name}:password")));
            let hash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=".into();
            let auth = BasicAuth::new(&[User { name, scheme: HashScheme::Sha1, hash }], None);

            let result = auth.check(Some(value.as_bytes())).await;

            assert_eq!(result.err().map(|reply| reply.status), expected, "{bytes}");
        }
    }
}
