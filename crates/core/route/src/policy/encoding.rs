//! The JSON of a policy, which a daemon reads from the proxy of another build after an upgrade or a downgrade.
//!
//! Format version 3 has an object with a field per option, and ignores unknown fields. Policies that this object cannot
//! express are the array `[4, POLICY]`, which that version fails to read, so that it serves no route without its options.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{BasicAuth, Middleware, Policy, RateLimit, Redirect, User};

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Encoded {
    Versioned(u8, #[serde(with = "Policy")] Policy),
    Version3(Version3),
}

#[derive(Clone, Default, Serialize, Deserialize)]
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
    fn of(policy: &Policy) -> Option<Self> {
        let mut fields = Self { sticky_cookie: policy.sticky_cookie.clone(), ..Self::default() };
        for middleware in policy.middlewares.iter().cloned() {
            match middleware {
                Middleware::Redirect(redirect @ (Redirect::Https { .. } | Redirect::Url(_))) => {
                    fields.redirect = Some(redirect)
                }
                Middleware::StripPrefix(prefixes) => fields.strip_prefixes = prefixes,
                Middleware::BasicAuth(auth) => fields.users = auth.users,
                Middleware::RateLimit(limit) => fields.rate_limit = Some(limit),
                Middleware::BodyLimit(bytes) => fields.body_limit_bytes = Some(bytes),
                Middleware::Compress => fields.compresses = true,
                Middleware::Hsts(seconds) => fields.hsts_seconds = Some(seconds),
                // This also holds for all that are added later.
                _ => return None,
            }
        }
        (fields.clone().into_policy() == *policy).then_some(fields)
    }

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
        Version3::of(self)
            .map_or_else(|| Encoded::Versioned(4, self.clone()), Encoded::Version3)
            .serialize(serializer)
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
    fn version_3_reads_a_policy_completely_or_not_at_all() {
        let (earlier, later): (Vec<_>, Vec<_>) =
            label::Group::Route.options().partition(|it| it.since == label::ROUTE.since);
        let earlier: Vec<_> = earlier.into_iter().flat_map(example).collect();

        for (options, is_readable) in
            later.into_iter().map(|it| (example(it), false)).chain([(earlier, true)])
        {
            let policy = policy(&options).unwrap();
            let json = serde_json::to_string(&policy).unwrap();

            assert_eq!(serde_json::from_str::<Policy>(&json).unwrap(), policy);
            let read = serde_json::from_str(&json).ok().map(Version3::into_policy);
            assert_eq!(read, is_readable.then_some(policy), "{json}");
        }
    }

    #[test]
    fn password_of_an_earlier_build_is_kept_and_a_middleware_of_a_later_one_is_not_skipped() {
        let read = serde_json::from_str::<Policy>;

        assert!(read(r#"{"users":[{"name":"a","scheme":"Sha1","hash":"b"}]}"#).unwrap().is_protected());
        assert!(read(r#"[4,{"middlewares":["Later"]}]"#).is_err());
    }
}
