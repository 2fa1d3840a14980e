//! The registry credentials of the cluster, and the choice of credentials for an image.

use std::cmp::Reverse;

use image_reference::Reference;

use crate::user::matches;
use crate::{Invalid, RegistryAuth, TaskTemplate, Timestamp, User};

/// Credentials for a registry, granted to some services. The registry and the stack identify a login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryLogin {
    /// The host and the port, as in the names of images.
    pub registry: String,
    /// The granted stacks, as a pattern with `*`. Absent for all services, including those outside of stacks.
    pub stack: Option<String>,
    pub username: String,
    pub auth: RegistryAuth,
    pub updated_at: Timestamp,
}

impl RegistryLogin {
    /// Returns the registry of a host or a URL, as `docker login` takes them.
    pub fn parse_registry(server: &str) -> Result<String, Invalid> {
        let address = server.split_once("://").map_or(server, |(_, rest)| rest);
        let host = address.split('/').next().unwrap_or_default().to_ascii_lowercase();
        match Reference::parse_normalized(&format!("{host}/a/b")) {
            Ok(reference) if reference.repository() == "a/b" => Ok(reference.registry().to_owned()),
            // The text is not quoted, since a URL may contain a password.
            Ok(_) | Err(_) => Err(Invalid::because(
                "invalid registry: name it as images do, such as ghcr.io or registry:5000",
            )),
        }
    }

    /// Returns `true` if the services of a stack, or those outside of all stacks, may use the login.
    pub fn is_granted_to(&self, stack: Option<&str>) -> bool {
        self.stack.as_ref().is_none_or(|pattern| stack.is_some_and(|stack| matches(pattern, stack)))
    }

    /// Returns `true` if the granted stacks are among those of a user, or include one of the user's patterns.
    pub fn is_usable_by(&self, user: &User) -> bool {
        user.may_change(self.stack.as_deref())
            || user.stacks.iter().any(|stack| self.is_granted_to(Some(stack)))
    }

    /// Returns `true` if an image is in the registry of the login.
    pub fn is_for(&self, image: &str) -> bool {
        registry_of(image).is_some_and(|registry| registry.eq_ignore_ascii_case(&self.registry))
    }
}

/// Returns the credentials to try for an image, in order: the granted logins for its registry from the narrowest grant to
/// the widest, then those of the service or client.
///
/// These come last because they tend to expire, and some registries lock an account after a wrong password.
pub fn choose_credentials<'a>(
    image: &str,
    granted: impl IntoIterator<Item = &'a RegistryLogin>,
    own: Option<&'a RegistryAuth>,
) -> Vec<&'a RegistryAuth> {
    let mut logins: Vec<_> = granted.into_iter().filter(|login| login.is_for(image)).collect();
    logins
        .sort_by_key(|login| Reverse(login.stack.as_ref().map(|stack| (!stack.contains('*'), stack.len()))));
    let mut chosen = Vec::new();
    for auth in logins.into_iter().map(|login| &login.auth).chain(own) {
        if !chosen.contains(&auth) {
            chosen.push(auth);
        }
    }
    chosen
}

impl TaskTemplate {
    /// Returns the credentials that a node tries for the image of the container or of a mount. The service's own are
    /// those for the registry of its container.
    pub fn credentials_for(&self, image: &str) -> Vec<&RegistryAuth> {
        let is_same_registry = registry_of(image) == registry_of(&self.task.container.image);
        choose_credentials(
            image,
            &self.registry_logins,
            self.registry_auth.as_ref().filter(|_| is_same_registry),
        )
    }
}

fn registry_of(image: &str) -> Option<String> {
    Some(Reference::parse_normalized(image).ok()?.registry().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn login(registry: &str, stack: Option<&str>, password: &str) -> RegistryLogin {
        RegistryLogin {
            registry: registry.into(),
            stack: stack.map(Into::into),
            username: "ci".into(),
            auth: RegistryAuth(password.into()),
            updated_at: Timestamp(0),
        }
    }

    #[test]
    fn credentials_go_only_to_their_registry_with_the_narrowest_grant_first() {
        let template = TaskTemplate {
            id: crate::TaskTemplateId {
                service: crate::ServiceId::from_bits(1),
                version: crate::SpecVersion(1),
            },
            meta: Default::default(),
            service_name: "web".into(),
            service_labels: Default::default(),
            task: crate::TaskSpec {
                container: crate::ContainerSpec { image: "a.test/web:1".into(), ..Default::default() },
                resources: None,
                restart: None,
                placement: None,
                networks: Vec::new(),
                log_driver: None,
                force_update: 0,
            },
            endpoint: Default::default(),
            registry_auth: Some(RegistryAuth("own".into())),
            one_off: None,
            node_networks: Vec::new(),
            excludes_other_servers: false,
            registry_logins: vec![
                login("a.test", None, "all"),
                login("a.test", Some("*"), "all"),
                login("a.test", Some("shop*"), "pattern"),
                login("a.test", Some("shop"), "exact"),
                login("docker.io", None, "hub"),
            ],
        };

        for (image, expected) in [
            ("a.test/web:1", "exact pattern all own"),
            ("a.test/files", "exact pattern all own"),
            ("web:1", "hub"),
            ("index.docker.io/a/b", "hub"),
            ("a.test:5000/web", ""),
            ("a.test.b.test/web", ""),
            ("b.test/a.test/web", ""),
            ("", ""),
        ] {
            let chosen: Vec<_> =
                template.credentials_for(image).into_iter().map(|auth| auth.0.as_str()).collect();
            assert_eq!(chosen.join(" "), expected, "{image}");
        }
    }

    #[test]
    fn login_is_usable_only_by_the_users_of_its_stacks() {
        for (grant, stacks, expected) in [
            (Some("shop"), "", true),
            (Some("shop"), "blog shop*", true),
            (Some("shop*"), "shop2", true),
            (None, "blog", true),
            (Some("shop"), "blog shop2", false),
            (Some("shop*"), "blog*", false),
        ] {
            let user = User {
                role: crate::UserRole::Deploy,
                stacks: stacks.split_whitespace().map(Into::into).collect(),
                grants: Vec::new(),
                has_restricted_reads: false,
                addresses: Vec::new(),
                certificate_digest: Vec::new(),
                previous_certificates: Vec::new(),
                created_at: Timestamp(0),
                expires_at: Timestamp(0),
            };
            assert_eq!(login("a.test", grant, "").is_usable_by(&user), expected, "{grant:?} {stacks}");
        }
    }

    #[test]
    fn registry_is_named_as_in_images() {
        for (server, expected) in [
            ("https://index.docker.io/v1/", Some("docker.io")),
            ("GHCR.io/team", Some("ghcr.io")),
            ("m1:5000", Some("m1:5000")),
            ("registry", None),
            ("https://me:password@a.test", None),
            ("", None),
        ] {
            assert_eq!(RegistryLogin::parse_registry(server).ok().as_deref(), expected, "{server}");
        }
    }
}
