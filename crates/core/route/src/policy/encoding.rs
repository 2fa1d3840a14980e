//! The JSON of a policy, which a daemon reads from the proxy of another build after an upgrade or a downgrade.
//!
//! It is the array `[4, POLICY]`. A proxy of format 6 writes an object with a field per option instead, if that can express
//! the policy.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{BasicAuth, Middleware, Policy, RateLimit, Redirect, User};

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Encoded {
    Versioned(u8, #[serde(with = "Policy")] Policy),
    #[serde(skip_serializing)]
    Version3(Version3),
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Version3 {
    redirect: Option<Redirect>,
    strip_prefixes: Vec<String>,
    users: Vec<User>,
    rate_limit: Option<RateLimit>,
    body_limit_bytes: Option<u64>,
    sticky_cookie: Option<String>,
    compresses: bool,
    hsts_seconds: Option<u64>,
}

impl Version3 {
    fn into_policy(self) -> Policy {
        let middlewares = [
            self.hsts_seconds.map(Middleware::Hsts),
            self.rate_limit.map(Middleware::RateLimit),
            self.redirect.map(Middleware::Redirect),
            (!self.users.is_empty()).then(|| Middleware::BasicAuth(BasicAuth::new(self.users))),
            self.body_limit_bytes.map(Middleware::BodyLimit),
            (!self.strip_prefixes.is_empty()).then_some(Middleware::StripPrefix(self.strip_prefixes)),
            self.compresses.then_some(Middleware::Compress),
        ];
        Policy { middlewares: middlewares.into_iter().flatten().collect(), sticky_cookie: self.sticky_cookie }
    }
}

impl Serialize for Policy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Encoded::Versioned(4, self.clone()).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Policy {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(match Encoded::deserialize(deserializer)? {
            Encoded::Versioned(_, policy) => policy,
            Encoded::Version3(fields) => fields.into_policy(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::options::tests::{example, policy};

    #[test]
    fn policy_with_any_option_round_trips() {
        for options in label::Group::Route.options().map(example) {
            let policy = policy(&options).unwrap();

            let json = serde_json::to_string(&policy).unwrap();

            assert_eq!(serde_json::from_str::<Policy>(&json).unwrap(), policy);
        }
    }

    #[test]
    fn password_of_an_earlier_build_is_kept_and_a_middleware_of_a_later_one_is_not_skipped() {
        let read = serde_json::from_str::<Policy>;

        assert!(read(r#"{"users":[{"name":"a","scheme":"Sha1","hash":"b"}]}"#).unwrap().is_protected());
        assert!(read(r#"[4,{"middlewares":["Later"]}]"#).is_err());
    }
}
