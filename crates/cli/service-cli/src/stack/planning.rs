//! Gets the plan of a stack from a manager, and answers its queries about images and files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use anyhow::{Result, bail, ensure};
use build_cli::{BuildLog, BuiltImage, Placement, TagMode};
use client::{Context, Error, Route, percent_encode};
use compose::{Build, Stack};
use engine_json::{ClientQueries, Info, PinnedImage, Release, StackPlan, StackRequest};
use image_reference::Digest;

use super::files::warning_line;
use super::options::DeployOptions;
use super::sources::Archives;
use super::{git, origin};
use crate::service::converge::poll;
use crate::service::image::{UnresolvedImage, query_registry};

/// The request for one stack, with the answers so far.
pub(super) struct Planning {
    pub stack: Stack,
    pub request: StackRequest,
    pub archives: Archives,
    unresolved: BTreeMap<String, UnresolvedImage>,
}

impl Planning {
    pub(super) async fn load(context: &mut Context, options: &DeployOptions) -> Result<Self> {
        let (stack, origin) = options.load(context).await?;
        let archives = Archives::new(&stack);
        Ok(Self { request: options.request(&stack, origin), stack, archives, unresolved: BTreeMap::new() })
    }

    /// Returns the directory of the first compose file, unless the files were uploaded.
    pub(super) fn directory(&self) -> Option<PathBuf> {
        Some(self.stack.project_mounts.dir.clone()).filter(|dir| dir.is_absolute())
    }

    /// Builds the images of the stack. Builds move tags of the cluster, so errors and refused risks come first.
    pub(super) async fn build(
        &mut self,
        context: &mut Context,
        node: Option<&str>,
        log: BuildLog,
        tag_mode: TagMode,
    ) -> Result<()> {
        if self.stack.builds.is_empty() {
            return Ok(());
        }
        // The planner of format 6 never prefers the image of a registry to its build.
        if let Some(image) = self.request.images.pullable.first()
            && !self.request.images.forces_builds
            && poll::missing_progress(context).await.is_some()
        {
            bail!(
                "the daemon is older than this client, and cannot choose between building and pulling {image}: pass \
                 --build or --no-build"
            );
        }
        let placement = Placement::resolve(context, Some(&self.stack.name), node).await;
        let sources = build_cli::digest_of_sources(&self.stack.builds);
        // Administrators and the users of the stack have separate build caches.
        let is_restricted = placement.as_ref().is_ok_and(Placement::is_restricted);
        let checkout = format!("{is_restricted} {}", self.stack.project_mounts.dir.display());
        self.request.images.checkout = Digest::of(checkout.as_bytes()).short();
        let pointers = self.stack.builds.iter().map(|it| (it.names[0].clone(), build_cli::lfs_pointers(it)));
        self.request.images.lfs_pointers = pointers.filter(|(_, paths)| !paths.is_empty()).collect();
        self.request.images.sources = sources.clone().unwrap_or_default();
        let plan = self.fetch(context, Route::new(self.path("plan"))).await?;
        if !plan.refusals.is_empty() {
            return self.report(context, &plan);
        }
        let builds = self.remaining_builds(context, plan);
        if builds.is_empty() {
            return Ok(());
        }
        for unresolved in builds.iter().filter_map(|build| self.unresolved.get(&build.names[0])) {
            unresolved.check_build()?;
        }
        let references = build_cli::build_stack(context, &placement?, &builds, log, tag_mode).await?;
        // Files may have been edited during the builds.
        self.request.project.sources.clear();
        if sources.is_some() && build_cli::digest_of_sources(&self.stack.builds) != sources {
            self.request.images.sources.clear();
        }
        for (name, BuiltImage { reference, platform }) in
            build_cli::inspect_images(context, &references).await?
        {
            self.request
                .images
                .built
                .insert(name, Some(PinnedImage { image: reference, platforms: vec![platform] }));
        }
        Ok(())
    }

    /// Names the builds that a plan skips, gives the request their results, and returns the others.
    fn remaining_builds(&mut self, context: &mut Context, plan: StackPlan) -> Vec<Build> {
        let (pulled, others): (Vec<Build>, Vec<Build>) =
            self.stack.builds.iter().cloned().partition(|build| plan.pulled_images.contains(&build.names[0]));
        for Build { names, .. } in pulled {
            self.request.images.built.retain(|name, _| !names.contains(name));
            let line = format!("Using {} from its registry; --build builds it instead", names[0]);
            context.console.write_error_line(&line);
        }
        if plan.reused_images.is_empty() {
            return others;
        }
        context.console.write_error_line("Keeping the images of these sources; --build builds them again");
        self.request.images.built.extend(plan.reused_images.into_iter().map(|(name, it)| (name, Some(it))));
        Vec::new()
    }

    pub(super) fn path(&self, verb: &str) -> String {
        format!("/drover/stacks/{}/{verb}", percent_encode(&self.stack.name))
    }

    /// Repeats a request for the plan until the manager has no further queries.
    pub(super) async fn fetch(&mut self, context: &mut Context, route: Route) -> Result<StackPlan> {
        let route = route.with("all_queries", "1");
        loop {
            let (name, size, limit) =
                (&self.stack.name, serde_json::to_vec(&self.request)?.len(), StackRequest::BYTES_MAX);
            // A daemon closes the connection of a larger request, which looks like an outage.
            ensure!(size <= limit, "stack {name} takes {size} bytes as JSON, and may take {limit}: split it");
            let plan: StackPlan = match context.engine.post(route.clone(), &self.request).await {
                Err(error @ Error::ErrorResponse { .. }) => {
                    return check_manager(context).await.and(Err(error.into()));
                }
                result => result?,
            };
            let Some(queries) = &plan.queries else {
                self.warn_of_files(context, &plan.repeated);
                return Ok(plan);
            };
            self.answer(context, queries).await?;
        }
    }

    async fn answer(&mut self, context: &mut Context, queries: &ClientQueries) -> Result<()> {
        for name in &queries.images {
            let result = query_registry(context, name).await?;
            self.request.images.resolved.insert(name.clone(), result.as_ref().ok().cloned());
            self.unresolved.extend(result.err().map(|unresolved| (name.clone(), unresolved)));
        }
        for path in &queries.data {
            let statuses = git::FileStatuses::read(path).await?;
            self.request.project.data.insert(path.clone(), super::adoption::find_data(path, &statuses));
        }
        for (path, names) in &queries.extra_files {
            let deleted = git::FileStatuses::read(path).await?.deleted(names).await?;
            self.request.project.deleted_files.insert(path.clone(), deleted);
        }
        for query in &queries.sources {
            self.request.project.sources.push(self.archives.pack(context, query, queries).await);
        }
        self.request.project.lfs_pointers.clone_from(&self.archives.lfs_pointers);
        for file in &queries.compose_files {
            let services = origin::services_of_omitted_file(&self.stack, file).await?;
            self.request.omitted_files.insert(file.clone(), services);
        }
        for archive in &queries.files {
            self.request.project.files.insert(archive.clone(), self.archives.files(archive));
        }
        Ok(())
    }

    /// Prints the warnings about the files, except for the repeated ones. Later calls print none.
    pub(super) fn warn_of_files(&mut self, context: &mut Context, repeated: &BTreeSet<String>) {
        let lines = Vec::from_iter(self.stack.warnings.drain(..).map(|warning| warning_line(&warning)));
        print_new(context, &lines, repeated);
    }

    /// Prints the new warnings of a plan, and fails if it is refused.
    pub(super) fn report(&self, context: &mut Context, plan: &StackPlan) -> Result<()> {
        print_new(context, &plan.warnings, &plan.repeated);
        for (name, kept) in &plan.unresolved_images {
            match (self.unresolved.get(name), kept) {
                (Some(unresolved), Some(kept)) => unresolved.warn_of_kept_image(context, kept),
                (Some(unresolved), None) if !plan.repeated.contains(name) => unresolved.warn(context),
                (Some(_), None) | (None, _) => {}
            }
        }
        ensure!(plan.refusals.is_empty(), "{}", plan.refusals.join("\n"));
        Ok(())
    }
}

/// Prints the warnings or notes that the previous deployment did not have.
pub(super) fn print_new(context: &mut Context, lines: &[String], repeated: &BTreeSet<String>) {
    for line in lines.iter().filter(|line| !repeated.contains(*line)) {
        context.console.write_error_line(line);
    }
}

/// Prints what a deployment changes, and warns if the checkout in a directory lacks the commit that is deployed.
pub(super) async fn print_changes(
    context: &mut Context,
    plan: &StackPlan,
    dir: Option<PathBuf>,
    is_quiet: bool,
) {
    if let Some(Release { commit: running, user, .. }) = &plan.running
        && let Ok(Some(commit)) = git::commit(dir.clone()).await
        && *running != commit
        && git::lacks_commit(dir, running).await
    {
        let line = format!(
            "warning: this checkout ({commit}) lacks the commit {running}, which {user} has deployed"
        );
        context.console.write_error_line(&format::escape::line(&line));
    }
    if !is_quiet {
        plan.schedules.iter().chain(&plan.changes).for_each(|line| context.console.write_error_line(line));
    }
}

/// Fails if the daemon plans no stacks, which its own error does not explain.
pub(super) async fn check_manager(context: &Context) -> Result<()> {
    let Ok(info) = context.engine.get::<Info>(Route::new("/info")).await else { return Ok(()) };
    if !info.swarm.control_available {
        bail!(
            "this node is not a swarm manager. Use \"drover swarm init\" or \"drover swarm join\" to connect this \
             node to swarm and try again"
        );
    }
    Ok(())
}
