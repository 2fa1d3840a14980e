//! The middlewares that the role `deploy` may define.

use model::{FailureAction, GrantKind, Service, ServiceSpec};
use route::{AuthServer, Middleware};

use crate::scope::Scope;
use crate::{Denied, grants, refuse};

pub(crate) fn check(
    scope: Scope<'_>,
    spec: &ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<(), Denied> {
    if current.is_none() {
        check_new_name(scope, spec)?;
    }
    let present = current.map(auth_servers).unwrap_or_default();
    for server in auth_servers(spec).iter().filter(|server| !present.contains(server)) {
        check_auth_server(scope, spec, server)?;
    }
    check_sharing(scope, spec, current)
}

/// Compares the running spec with each one that can take effect after a write without a further request.
pub(crate) fn check_later_specs(
    scope: Scope<'_>,
    service: &Service,
    running: Option<&ServiceSpec>,
) -> Result<(), Denied> {
    service.active_specs().try_for_each(|spec| check_sharing(scope, spec, running))?;
    let may_roll_back = |spec: &ServiceSpec| {
        let action = spec.update.as_ref().and_then(|config| config.failure_action);
        !spec.mode.is_job() && action.is_none_or(|action| action == FailureAction::Rollback)
    };
    let is_finished = !service.follows_unfinished_update()
        && service.update_status.as_ref().is_some_and(|status| status.state.is_completed());
    if !is_finished
        && service.active_specs().any(may_roll_back)
        && let Some((target, _)) = service.automatic_rollback_target()
        && check_sharing(scope, &target, running).is_err()
    {
        return refuse(
            "could change shared middlewares by an automatic rollback; use --update-failure-action pause",
        );
    }
    Ok(())
}

fn check_sharing(scope: Scope<'_>, spec: &ServiceSpec, current: Option<&ServiceSpec>) -> Result<(), Denied> {
    if !scope.is_restricted()
        || spec.shared_middlewares() == current.and_then(ServiceSpec::shared_middlewares)
    {
        return Ok(());
    }
    // A rollback could return to a spec from before the user had the stack.
    if spec.endpoint.shares_middlewares {
        return refuse("shares middlewares with other stacks");
    }
    current.map_or(Ok(()), |current| check_removal(scope, current))
}

/// Refuses to take shared middlewares away from other stacks.
pub(crate) fn check_removal(scope: Scope<'_>, current: &ServiceSpec) -> Result<(), Denied> {
    let Some((_, shared)) = current.shared_middlewares() else { return Ok(()) };
    let dependents = route_resolution::dependents(scope.view, shared.keys());
    match dependents
        .into_iter()
        .filter_map(|id| scope.view.service(id))
        .find(|other| !scope.includes(&other.spec.labels))
    {
        Some(other) => refuse(format!("changes middlewares that the service {} uses", other.spec.name)),
        None => Ok(()),
    }
}

/// Refuses a name that would make a service the authentication server of others. Those who name `STACK_NAME` have chosen
/// that stack.
fn check_new_name(scope: Scope<'_>, spec: &ServiceSpec) -> Result<(), Denied> {
    if scope.check_prefix("service", &spec.name, &spec.labels).is_ok() {
        return Ok(());
    }
    let is_named = |server: &AuthServer| matches!(server, AuthServer::Service { name, .. } if name.eq_ignore_ascii_case(&spec.name));
    let sets =
        scope.view.cluster().into_iter().flat_map(|it| it.spec.labels.extensions().option_sets.values());
    let specs = scope.view.services().flat_map(|service| service.stored_specs());
    let mut others = specs.filter(|other| !scope.includes(&other.labels));
    if sets.flatten().any(|it| matches!(it, Middleware::ForwardAuth(auth) if is_named(&auth.server)))
        || others.any(|other| auth_servers(other).iter().any(is_named))
    {
        return refuse(format!(
            "uses the name {}, which others use for forward authentication; choose another",
            spec.name
        ));
    }
    Ok(())
}

fn auth_servers(spec: &ServiceSpec) -> Vec<AuthServer> {
    let routes = spec.routes();
    let lists = routes.iter().map(|route| &route.policy.middlewares).chain(spec.middlewares().values());
    let server = |middleware: &Middleware| {
        if let Middleware::ForwardAuth(auth) = middleware { Some(auth.server.clone()) } else { None }
    };
    let mut servers: Vec<_> = lists.flatten().filter_map(server).collect();
    servers.dedup();
    servers
}

/// Refuses a server that the user could not reach otherwise: nodes call it past the options of its own routes.
fn check_auth_server(scope: Scope<'_>, spec: &ServiceSpec, server: &AuthServer) -> Result<(), Denied> {
    let is_own = match server {
        AuthServer::External { url: _ } => false,
        AuthServer::Service { name, .. } => match scope.view.service_by_name(name) {
            Some(service) => scope.includes(&service.spec.labels),
            None => scope.check_prefix("service", name, &spec.labels).is_ok(),
        },
    };
    if is_own {
        return Ok(());
    }
    let refusal = refuse(
        "has forward authentication by a server outside of the user's stacks; use an option set of an administrator",
    );
    match server {
        AuthServer::External { url: _ } => refusal,
        AuthServer::Service { name, .. } => grants::apply(scope, GrantKind::Auth, name, refusal),
    }
}
