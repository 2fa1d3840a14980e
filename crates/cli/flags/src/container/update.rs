//! The flags of `update`.

use crate::{Result, refuse};
use clap::Args;
use engine_json::container::{Resources, RestartPolicy, UpdateBody};

use super::create::restart_policy;
use super::limits::UpdatableLimits;

/// The flags of `update`.
#[derive(Debug, Args)]
pub struct UpdateFlags {
    #[command(flatten)]
    limits: UpdatableLimits,
    /// Restart policy: `no`, `on-failure[:COUNT]`, `always` or `unless-stopped`
    #[arg(long, value_name = "POLICY")]
    restart: Option<String>,
}

impl UpdateFlags {
    /// Builds the request body as the docker CLI does.
    pub fn body(&self) -> Result<UpdateBody> {
        if !self.limits.is_given() && self.restart.is_none() {
            return refuse("you must provide one or more flags when using this command");
        }
        let mut resources = Resources::default();
        self.limits.apply(&mut resources);
        let restart_policy = self.restart.as_deref().map_or(Ok(RestartPolicy::default()), restart_policy)?;
        Ok(UpdateBody { resources, restart_policy })
    }
}
