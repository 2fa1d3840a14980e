//! `swarm import prepare`: imports everything that does not disturb the running swarm.

use anyhow::{Context as _, Result, bail};
use clap::Args;
use client::{Context, Error, Route};
use engine_json::Progress;
use format::escape;
use swarm_import::swarm_state::State;
use swarm_import::{Action, Group, Kind, Level, Object, Options, Plan, Risk, Service};

use crate::source::{Source, SourceArguments};
use crate::{node, plan, validation};

#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    source: SourceArguments,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let state = Source::open(&arguments.source).await?.read().await?;
    let mut plan = load_and_update_nodes(context, &state, Options::default()).await?;
    validation::check(context, &mut plan, None).await?;
    let groups: Vec<&Group> = plan.groups.iter().filter(|group| !group.is_switched()).collect();
    let refusals = plan.objects.iter().flat_map(Object::findings).filter(|it| it.level == Level::Refused);
    refusals.for_each(|refusal| context.console.write_error_line(&format!("warning: skipped {refusal}")));
    apply(context, &plan, &Vec::from_iter(0..plan.objects.len()), &groups, &[Risk::MissingImage]).await?;
    for group in groups {
        let status = match (&group.refusals()[..], &group.risks()[..]) {
            ([], []) => "ready",
            ([], _) => "blocked by risks: see 'drover swarm import plan'",
            _ => "refused: see 'drover swarm import plan'",
        };
        context.console.write_line(&format!("Group {} is {status}", escape::line(&group.name)))?;
    }
    Ok(())
}

/// Prepares one group unless it is refused.
pub(crate) async fn run_for_group(
    context: &mut Context,
    state: &State,
    options: Options,
    name: &str,
    accepted: &[Risk],
) -> Result<()> {
    let mut plan = load_and_update_nodes(context, state, options).await?;
    let missing = || format!("the swarm has no stack or service {name}");
    let name = plan.group(name).with_context(missing)?.name.clone();
    validation::check(context, &mut plan, Some(&name)).await?;
    let group = plan.group(&name).with_context(missing)?;
    check_not_refused(group)?;
    for finding in group
        .findings()
        .filter(|finding| matches!(finding.level, Level::Risk(_) | Level::Warning | Level::Ignored))
    {
        context.console.write_error_line(&format!("warning: {finding}"));
    }
    apply(context, &plan, &group.objects, &[group], accepted).await
}

pub(crate) fn check_not_refused(group: &Group) -> Result<()> {
    match &group.refusals()[..] {
        [] => Ok(()),
        refusals => bail!("group {} is refused:\n{}", escape::line(&group.name), refusals.join("\n")),
    }
}

/// Updates the nodes first, since the dry run needs their labels to place tasks.
async fn load_and_update_nodes(context: &mut Context, state: &State, options: Options) -> Result<Plan> {
    let mut plan = plan::load(context, state, options).await?;
    for node in &mut plan.nodes {
        let (Some(id), Some((version, spec))) = (&node.id, node.update.take()) else { continue };
        let name = escape::line(&node.hostname);
        let route = Route::new(format!("/nodes/{id}/update")).with("version", version.to_string());
        context.engine.post_raw(route, &spec).await.with_context(|| format!("update node {name}"))?;
        context.console.write_line(&format!("Updated node {name}"))?;
    }
    Ok(plan)
}

/// Imports the objects with these indexes, and what nodes need for the groups. It continues after errors.
async fn apply(
    context: &mut Context,
    plan: &Plan,
    objects: &[usize],
    groups: &[&Group],
    accepted: &[Risk],
) -> Result<()> {
    let mut failures = Vec::new();
    for object in plan.objects.iter().filter(|object| object.releases_subnet()) {
        failures.extend(remove_object(context, object).await.err());
    }
    for (index, object) in plan.objects.iter().enumerate() {
        if object.releases_subnet() || objects.contains(&index) && !object.is_refused() {
            failures.extend(write_object(context, object).await.err());
        }
    }
    for volume in groups.iter().flat_map(|group| &group.external_volumes) {
        let Some(id) = plan.node(&volume.node).and_then(|node| node.id.as_ref()) else { continue };
        let result = node::follow(context, node::volume_route(id, &volume.name, "import")).await;
        failures.extend(result.with_context(|| format!("create volume {}", volume.name)).err());
    }
    for (image, nodes) in images(groups) {
        let name = image.split_once('@').map_or(image, |(name, _)| name);
        context.console.write_error_line(&escape::line(&format!("Preparing image {name}")));
        let users: Vec<&Service> =
            groups.iter().flat_map(|group| &group.services).filter(|it| it.image == image).collect();
        let is_pinned = users.iter().any(|it| it.is_pinned);
        let source = match import_image(context, plan, image, &nodes, &users).await {
            Ok(None) => pull_image(context, plan, image, &users, accepted).await,
            result => result,
        };
        match source {
            Ok(Some(source)) if is_pinned => {
                failures.extend(distribute_image(context, plan, image, source).await.err())
            }
            result => failures.extend(result.err()),
        }
    }
    let lines: Vec<String> = failures.iter().map(|failure| format!("{failure:#}")).collect();
    if lines.is_empty() { Ok(()) } else { bail!(lines.join("\n")) }
}

async fn remove_object(context: &mut Context, object: &Object) -> Result<()> {
    let (kind, name) = (object.kind.as_str(), escape::line(&object.name));
    let route = Route::new(format!("/{kind}s/{}", object.id));
    context.engine.delete(route).await.with_context(|| format!("remove {kind} {name}"))?;
    Ok(context.console.write_line(&format!("Removed outdated {kind} {name}"))?)
}

async fn write_object(context: &mut Context, object: &Object) -> Result<()> {
    let (kind, name) = (object.kind.as_str(), escape::line(&object.name));
    let (route, done) = match object.action {
        Action::Keep | Action::Remove => return Ok(()),
        Action::Create | Action::Replace => (Route::new(format!("/{kind}s/create")), "Created"),
        Action::Update => (
            Route::new(format!("/{kind}s/{}/update", object.id)).with("version", object.version.to_string()),
            "Updated",
        ),
    };
    if object.action == Action::Replace && object.kind != Kind::Network {
        remove_object(context, object).await?;
    }
    match context.engine.post_raw(route, &object.body).await {
        Ok(_) => Ok(context.console.write_line(&format!("{done} {kind} {name}"))?),
        Err(Error::ErrorResponse { status, .. })
            if object.action == Action::Update && status.as_u16() == 400 =>
        {
            bail!(
                "{kind} {name} has another content in Drover: remove it there, or use another name in Swarm"
            )
        }
        Err(error) => bail!("{} {kind} {name}: {error}", object.action.as_str()),
    }
}

/// Returns each image once, with the nodes that have run it.
fn images<'a>(groups: &[&'a Group]) -> Vec<(&'a str, Vec<String>)> {
    let mut images: Vec<(&str, Vec<String>)> = Vec::new();
    let services = groups.iter().flat_map(|group| &group.services);
    for service in services.filter(|service| !service.is_skipped && !service.image.is_empty()) {
        match images.iter_mut().find(|(image, _)| *image == service.image) {
            Some((_, nodes)) => nodes.extend_from_slice(&service.image_nodes),
            None => images.push((&service.image, service.image_nodes.clone())),
        }
    }
    images
}

/// Imports an image on the nodes that have run it, so that no transfer prolongs the outage, or else on any node.
/// Returns the id of a node that has it.
async fn import_image<'a>(
    context: &mut Context,
    plan: &'a Plan,
    image: &str,
    preferred: &[String],
    users: &[&Service],
) -> Result<Option<&'a str>> {
    let mut source = None;
    for is_preferred in [true, false] {
        for node in plan.nodes.iter().filter(|node| preferred.contains(&node.swarm_id) == is_preferred) {
            let is_needed = node.dockerd.is_some() && (is_preferred || source.is_none());
            let Some(id) = node.id.as_ref().filter(|_| is_needed) else { continue };
            let credentials = users.iter().find_map(|it| it.registry_auth.as_deref());
            match node::follow(context, with_credentials(image_route(id, image), credentials)).await {
                Ok(()) => source = Some(id.as_str()),
                Err(error) if error.downcast_ref().is_some_and(Error::is_not_found) => {}
                Err(error) => bail!("import image {image} on {}: {error:#}", node.hostname),
            }
        }
    }
    Ok(source)
}

/// Pulls an image that no dockerd has, if a switch would stop tasks that run it. Returns the id of the node.
async fn pull_image<'a>(
    context: &mut Context,
    plan: &'a Plan,
    image: &str,
    users: &[&Service],
    accepted: &[Risk],
) -> Result<Option<&'a str>> {
    let mut failure = None;
    for service in users.iter().filter(|it| it.running > 0) {
        let reachable = plan.nodes.iter().filter(|node| node.dockerd.is_some());
        let host = reachable.max_by_key(|node| service.image_nodes.contains(&node.swarm_id));
        let Some(id) = host.and_then(|node| node.id.as_deref()) else { continue };
        let route = image_route(id, image).with_flag("pull", true);
        match node::follow(context, with_credentials(route, service.registry_auth.as_deref())).await {
            Ok(()) => return Ok(Some(id)),
            Err(error) => failure = Some(error),
        }
    }
    let consequence = failure.as_ref().map_or_else(
        || "so its tasks will pull it".to_owned(),
        |error| format!("and it cannot be pulled: {error:#}"),
    );
    let problem = format!("no dockerd has the image {image}, {consequence}");
    if failure.is_some() && !accepted.contains(&Risk::MissingImage) {
        bail!(
            "{}\nNeither cluster could start its tasks again: pull or load the image, or switch with {}",
            escape::line(&problem),
            Risk::flag(&[Risk::MissingImage])
        );
    }
    crate::transfer::warn(context, &problem);
    Ok(None)
}

fn with_credentials(route: Route, credentials: Option<&str>) -> Route {
    match credentials {
        Some(header) => route.with_registry_auth(header.to_owned()),
        None => route,
    }
}

/// Gives all nodes a pinned image that one has imported. dockerd has no manifest, by which they could find it later.
async fn distribute_image(context: &mut Context, plan: &Plan, image: &str, source: &str) -> Result<()> {
    // A repeated import only responds with the id.
    let mut response = context.engine.post_lines(image_route(source, image)).await?;
    let imported = response.next_json::<Progress>().await?.unwrap_or_default();
    for node in plan.nodes.iter().filter(|node| node.dockerd.is_some()) {
        let Some(id) = &node.id else { continue };
        let route = image_route(id, image).with("id", imported.id.as_str());
        if let Err(error) = node::follow(context, route).await {
            let warning = format!("warning: tasks on {} will pull {image}: {error:#}", node.hostname);
            context.console.write_error_line(&escape::line(&warning));
        }
    }
    Ok(())
}

fn image_route(node: &str, image: &str) -> Route {
    Route::new(format!("/drover/nodes/{node}/dockerd/images/import")).with("name", image)
}
