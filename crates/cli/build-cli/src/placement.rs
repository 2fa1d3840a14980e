//! The stack and the node of builds.

use anyhow::{Result, bail};
use client::{Context, Route};
use engine_json::BuildTarget;

const STACK_IMAGE_PREFIX: &str = "localhost:5000/stacks/";

/// Returns `true` if there are names, and all belong to stacks.
pub(crate) fn are_stack_images(names: &[impl AsRef<str>]) -> bool {
    !names.is_empty() && names.iter().all(|name| name.as_ref().starts_with(STACK_IMAGE_PREFIX))
}

/// The stack and the node that all requests of a build name.
#[derive(Debug, Clone, Default)]
pub struct Placement {
    stack: String,
    target: BuildTarget,
    /// Set if the daemon has named the target. Such a daemon has sessions, and reads a Dockerfile from the request.
    pub(crate) is_confirmed: bool,
}

impl Placement {
    /// Asks the daemon for the node once, so that all builds of a command find each other's images.
    pub async fn resolve(context: &Context, stack: Option<&str>, node: Option<&str>) -> Result<Self> {
        let target = BuildTarget { node_id: node.unwrap_or_default().to_owned(), ..BuildTarget::default() };
        let requested = Self { stack: stack.unwrap_or_default().to_owned(), target, is_confirmed: false };
        match context.engine.get::<BuildTarget>(requested.apply(Route::new("/drover/builder"))).await {
            Ok(target) => Ok(Self { stack: requested.stack, target, is_confirmed: true }),
            Err(_) if stack.is_none() && node.is_none() => Ok(requested),
            // A proxy may refuse the routes that Docker lacks. A refusal of the daemon is repeated by the build.
            Err(client::Error::ErrorResponse { status, .. })
                if node.is_none() && matches!(status.as_u16(), 403 | 404) =>
            {
                Ok(requested)
            }
            Err(client::Error::ErrorResponse { status, .. }) if status.as_u16() == 404 => {
                bail!("this daemon cannot build on another node: upgrade it to the version of this client")
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Returns `true` if the user may assign only the tags of the stack.
    pub fn is_restricted(&self) -> bool {
        self.target.restricted
    }

    /// Returns `true` if the daemon lets the user assign this tag.
    pub(crate) fn may_assign(&self, tag: &str) -> bool {
        !self.is_restricted() || tag.starts_with(&format!("{STACK_IMAGE_PREFIX}{}/", self.stack))
    }

    /// Returns the name of the node, if one was requested or is labelled.
    pub(crate) fn node_name(&self) -> Option<&str> {
        Some(self.target.node_name.as_str()).filter(|name| !name.is_empty())
    }

    pub(crate) fn apply(&self, route: Route) -> Route {
        [(BuildTarget::STACK_HEADER, &self.stack), (BuildTarget::NODE_HEADER, &self.target.node_id)]
            .into_iter()
            .filter(|(_, value)| !value.is_empty())
            .fold(route, |route, (name, value)| route.with_header(name, value.clone()))
    }
}
