//! `service create`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, credentials, percent_encode_path};
use engine_json::{NetworkInspect, ServiceCreated};
use flags::service::CreateFlags;

use super::{
    ConvergeOptions, RegistryOptions, converge, environment_variable, image, mounted_image, schedule, secret,
};
use crate::risk::RiskOptions;

/// Arguments of `service create`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    creation: CreateFlags,
    #[command(flatten)]
    registry: RegistryOptions,
    #[command(flatten)]
    waiting: ConvergeOptions,
    #[command(flatten)]
    risks: RiskOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut spec = arguments.creation.spec(&environment_variable)?;
    if !arguments.waiting.is_detached() {
        converge::check_daemon(context).await?;
    }
    for network in &mut spec.task_template.networks {
        network.target = network_id(context, &network.target).await?;
    }
    spec.task_template.networks.sort_by(|a, b| a.target.cmp(&b.target));
    secret::resolve(context, &mut spec).await?;
    let mut unresolved_image = None;
    if !arguments.registry.no_resolve_image {
        unresolved_image = image::pin_digest(context, &mut spec).await?;
        mounted_image::pin(context, &mut spec, None).await?;
    }
    arguments.risks.accept(&mut spec);
    let mut route = Route::new("/services/create");
    if arguments.registry.with_registry_auth {
        route = route.with_registry_auth(credentials::auth_header(spec.image()));
    }
    let created: ServiceCreated = context.engine.post(route, &spec).await?;
    unresolved_image.iter().for_each(|unresolved| unresolved.warn(context));
    created.warnings.iter().flatten().for_each(|warning| context.console.write_error_line(warning));
    schedule::print_preview(context, &spec, None);
    context.console.write_line(&created.id)?;
    converge::Wait::after_creation(&created.id, &arguments.waiting).run(context).await
}

/// Returns the id of a network, which is given by name or id.
pub(super) async fn network_id(context: &Context, name: &str) -> Result<String> {
    let route = Route::new(format!("/networks/{}", percent_encode_path(name))).with("scope", "swarm");
    Ok(context.engine.get::<NetworkInspect>(route).await?.id)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::fake;

    #[tokio::test]
    async fn short_flags_combine_and_detach_does_not_wait() {
        let fake_responses = fake::responses([("POST /services/create", json!({"ID": "abc"}))]);

        let outcome = fake::run("service create -dt --no-resolve-image nginx", fake_responses).await;

        assert_eq!((outcome.out.as_str(), outcome.err.as_str()), ("abc\n", ""));
        assert_eq!(outcome.requests.len(), 1);
        assert_eq!(outcome.requests[0].1["TaskTemplate"]["ContainerSpec"]["TTY"], json!(true));
    }
}
