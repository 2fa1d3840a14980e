//! Builds of users who have no access to the host.

use model::{BuildAccess, Ulimit};

use crate::BuildRequest;

/// Restricts a build to a stack. It has the steps and cache mounts of that stack, and its pulls assign no tag.
#[derive(Debug, Clone)]
pub struct Restriction {
    pub stack: String,
    /// Decides on an effect of a build for a stack.
    pub decide: fn(&str, BuildAccess<'_>) -> Result<(), Refusal>,
}

/// The reason why a restricted build may not have an effect.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Refusal(pub Box<dyn std::error::Error + Send + Sync>);

impl Restriction {
    /// Refuses an effect that builds of the stack may not have.
    pub fn authorize(&self, access: BuildAccess<'_>) -> Result<(), Refusal> {
        (self.decide)(&self.stack, access)
    }
}

impl BuildRequest {
    /// Refuses the options that its restriction does not allow.
    pub fn authorize_options(&self) -> Result<(), Refusal> {
        let Self {
            names,
            network,
            resources,
            restriction: _,
            // These are authorized where a URL is fetched, or a step is planned.
            remote: _,
            contexts: _,
            allows_host_network: _,
            // Every user may pull and read images.
            cache_from: _,
            credentials: _,
            pull: _,
            is_forwarded: _,
            // These take effect inside of the build.
            protocol: _,
            dockerfile: _,
            build_args: _,
            labels: _,
            target: _,
            platform: _,
            no_cache: _,
            dockerfile_from_session: _,
            extra_hosts: _,
            shm_size: _,
        } = self;
        self.authorize(BuildAccess::Network(network))?;
        if !resources.cgroup_parent.is_empty() {
            self.authorize(BuildAccess::CgroupParent)?;
        }
        for limit in &resources.ulimits {
            let limit = Ulimit { name: limit.name.clone(), soft: limit.soft, hard: limit.hard };
            self.authorize(BuildAccess::Ulimit(&limit))?;
        }
        names.iter().try_for_each(|name| self.authorize(BuildAccess::Tag(&name.familiar())))
    }

    pub(crate) fn authorize(&self, access: BuildAccess<'_>) -> Result<(), Refusal> {
        self.restriction.as_ref().map_or(Ok(()), |restriction| restriction.authorize(access))
    }
}
