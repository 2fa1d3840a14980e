//! The builds that a deployment skips, since a registry or another checkout has their result.

use std::collections::BTreeMap;

use engine_json::{Difference, PinnedImage, ServiceSpec};
use image_reference::Reference;
use model::StackBuild;

use crate::images::images_of;
use crate::planner::Planner;
use crate::services::ServiceChange;

impl Planner<'_> {
    /// Decides on the builds that follow this plan.
    pub(crate) fn skip_builds(&mut self) {
        let images = &self.request.images;
        if images.forces_builds {
            return;
        }
        let mut needed = Vec::new();
        for (name, _) in images.built.iter().filter(|(_, built)| built.is_none()) {
            if self.is_pulled(name) {
                self.output.pulled_images.insert(name.clone());
            } else {
                needed.push(name);
            }
        }
        // One build may be the base of another, so all are reused, or none.
        let reused: Option<BTreeMap<String, PinnedImage>> =
            needed.into_iter().map(|name| Some((name.clone(), self.reusable_image(name)?))).collect();
        self.output.reused_images = reused.unwrap_or_default();
    }

    /// Lets the builds run if tasks start with their images anyway.
    ///
    /// Any user of the stack can claim to have built an image from these sources, so it must not get new settings.
    pub(crate) fn confirm_reuse(&mut self, changes: &[ServiceChange<'_>]) {
        let reused = Vec::from_iter(self.output.reused_images.values().map(|it| it.image.as_str()));
        let starts_tasks = changes.iter().any(|change| {
            images_of(&change.spec).any(|image| reused.contains(&image))
                && (change.current.is_none() || change.differences.iter().any(Difference::replaces_tasks))
        });
        if starts_tasks {
            self.output.reused_images.clear();
        }
    }

    /// Returns `true` if a registry has a tag that this stack has never built.
    fn is_pulled(&mut self, name: &str) -> bool {
        let images = &self.request.images;
        if !images.pullable.contains(name) || self.last_build(name).is_some() || self.has_run_build(name) {
            return false;
        }
        let Some(answer) = images.resolved.get(name) else {
            self.queries.client.images.insert(name.to_owned());
            return false;
        };
        answer.as_ref().is_some_and(|pinned| self.unpushed_build(&pinned.image).is_none())
    }

    /// Finds the builds that format 6 has not recorded. Even after a push, a build is pinned to its id, and not to a manifest.
    fn has_run_build(&self, name: &str) -> bool {
        let tag = name.parse::<Reference>().ok().and_then(|name| self.view.image_tag(&name.to_string()));
        let Some(tag) = tag else { return false };
        let builds = Vec::from_iter(tag.targets.iter().map(|target| format!("{name}@{}", target.image)));
        let services = self.view.services_of_stack(self.stack);
        let mut revisions = services.flat_map(|service| self.view.revisions_of_service(service.id));
        revisions.any(|revision| builds.contains(&revision.spec.task.container.image))
    }

    fn last_build(&self, name: &str) -> Option<&StackBuild> {
        self.view.stack_record(self.stack)?.deployments.builds.iter().find(|build| build.name == name)
    }

    /// Returns the image that another checkout has built of the same sources, if it runs successfully.
    ///
    /// A second build would differ, since each user and node has its own cache, and each checkout its own file modes. In the
    /// same checkout, the cache decides, which also notices new base images, and files that Git ignores.
    fn reusable_image(&self, name: &str) -> Option<PinnedImage> {
        let (images, build) = (&self.request.images, self.last_build(name)?);
        if images.sources.is_empty() || build.sources != images.sources || build.checkout == images.checkout {
            return None;
        }
        let id = |image: &str| image.parse::<Reference>().ok()?.digest();
        let built_id = id(&build.image)?;
        let runs_build = |spec: &&ServiceSpec| {
            id(spec.image()) == Some(built_id) && self.is_last_good_image(&spec.name, spec.image())
        };
        let spec = self.current.services.iter().map(|service| &service.spec).find(runs_build)?;
        let platforms = spec.task_template.placement.clone().unwrap_or_default().platforms;
        Some(PinnedImage { image: build.image.clone(), platforms })
    }
}
