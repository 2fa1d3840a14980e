//! The exceptions that administrators have granted.

use model::{BindOptions, Grant, GrantKind, Mount, Secret, SecretKind};
use route::Route;

use crate::scope::Scope;
use crate::{Denied, refuse};

/// Returns the end of a refusal that a grant would prevent.
pub(crate) fn hint(kind: GrantKind, value: &str) -> String {
    let text = format!("{}={value}", kind.as_str());
    // The user has chosen the value, and an administrator may copy the command.
    let is_plain = value.chars().all(|it| it.is_ascii_alphanumeric() || "/._-:".contains(it));
    if is_plain && text.parse::<Grant>().is_ok() {
        format!("; an administrator can allow it with `drover user update USER --grant-add {text}`")
    } else {
        String::new()
    }
}

/// Overrides a refusal if the user has a grant for the name, and otherwise names that grant.
pub(crate) fn apply(
    scope: Scope<'_>,
    kind: GrantKind,
    name: &str,
    decision: Result<(), Denied>,
) -> Result<(), Denied> {
    let Err(Denied::OutOfScope(reason)) = &decision else { return decision };
    if scope.user.has_grant(kind, name) { Ok(()) } else { refuse(format!("{reason}{}", hint(kind, name))) }
}

/// Refuses to mount a secret that is neither the user's nor granted. Credentials of the cluster cannot be granted.
pub(crate) fn check_secret(scope: Scope<'_>, secret: &Secret) -> Result<(), Denied> {
    let kind = match secret.kind {
        SecretKind::Secret => GrantKind::Secret,
        SecretKind::Config => GrantKind::Config,
    };
    let decision = scope.check_secret(secret);
    if scope.view.is_cluster_secret(secret) {
        decision
    } else {
        apply(scope, kind, &secret.spec.name, decision)
    }
}

/// Refuses a bind mount unless its source is granted.
pub(crate) fn check_bind(scope: Scope<'_>, mount: &Mount, options: &BindOptions) -> Result<(), Denied> {
    let BindOptions {
        propagation,
        read_only_non_recursive,
        // These give access to nothing but the source.
        non_recursive: _,
        create_mountpoint: _,
        read_only_force_recursive: _,
    } = options;
    if !matches!(propagation.as_str(), "" | "private" | "rprivate" | "slave" | "rslave") {
        return refuse("mounts files of the host with a shared propagation");
    }
    let is_read_only = mount.read_only && !read_only_non_recursive;
    let is_source = |path: &str| path.trim_end_matches('/') == mount.source.trim_end_matches('/');
    let allows = |value: &str| match value.strip_suffix(Grant::READ_ONLY) {
        Some(path) => is_read_only && is_source(path),
        None => is_source(value),
    };
    if scope.user.granted(GrantKind::Path).any(allows) {
        return Ok(());
    }
    let value = format!("{}{}", mount.source, if is_read_only { Grant::READ_ONLY } else { "" });
    refuse(format!("mounts files of the host{}", hint(GrantKind::Path, &value)))
}

/// Returns `true` if a route may take requests from that of another stack. A host that the other route names needs a
/// grant without `*`, so that the users of one domain cannot take each other's hosts.
pub(crate) fn allows_route(scope: Scope<'_>, route: &Route, taken: &Route) -> bool {
    let host = route.host.as_str();
    if route.host.is_wildcard() {
        false
    } else if route.host == taken.host || taken.conditions.iter().any(|it| it.selects_host(&route.host)) {
        scope.user.granted(GrantKind::Host).any(|value| value == host)
    } else {
        scope.user.has_grant(GrantKind::Host, host)
    }
}
