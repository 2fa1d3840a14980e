//! The filter for the platforms of an image.

use model::Platform;
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// Refuses nodes whose operating system and architecture match none of the requested platforms.
pub(crate) struct Platforms;

impl Filter for Platforms {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        !request.platforms.is_empty()
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        let Some(description) = &node.node.description else { return false };
        request.platforms.iter().any(|platform| platform.runs_on(&description.platform))
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("unsupported platform on {}", count_nodes(nodes))
    }

    fn explain(&self, _: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let Some(description) = &node.node.description else { return Reason::no_description() };
        let format_platform = |platform: &Platform| {
            format!("{}/{}", platform.os, Platform::canonical_architecture(&platform.architecture))
        };
        let requested: Vec<String> = request.platforms.iter().map(format_platform).collect();
        Reason::new(
            format!(
                "is {}, and the image is for {}",
                format_platform(&description.platform),
                requested.join(", ")
            ),
            "use an image that supports its platform, or add a node",
        )
    }
}
