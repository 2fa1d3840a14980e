//! Redirects.

use route::{Budget, Redirect, Route, Scheme};

use crate::router::https_url;
use crate::{Reply, Request, path, percent};

/// Returns the redirect as an error, if it applies to the request.
pub(crate) fn check<F>(
    redirect: &Redirect,
    route: &Route,
    request: &Request<'_, F>,
    budget: &mut Budget,
) -> Result<(), Reply> {
    // 307 and 308 keep the method and the body.
    let status = |is_permanent: bool| match (request.method, is_permanent) {
        (b"GET", true) => 301,
        (b"GET", false) => 302,
        (_, true) => 308,
        (_, false) => 307,
    };
    match redirect {
        Redirect::Https { .. } if request.scheme == Scheme::Https => Ok(()),
        Redirect::Https { is_permanent } => Err(Reply::redirect(status(*is_permanent), https_url(request))),
        Redirect::Url(url) => {
            let rest = path::strip_prefix(request.target, &route.path.path).unwrap_or_default();
            let has_path = !rest.is_empty() && !rest.starts_with(b"?");
            let rest = if has_path { path::with_leading_slash(rest) } else { rest.to_vec() };
            Err(Reply::redirect(308, [url.as_bytes(), &rest].concat()))
        }
        Redirect::Regex { substitution, is_permanent } => {
            let target = percent::normalize(request.target);
            let url = [request.scheme.as_str().as_bytes(), b"://", request.authority, &target].concat();
            let url = String::from_utf8_lossy(&url);
            let Some(mut location) = substitution.apply(&url, budget)?.filter(|location| *location != url)
            else {
                return Ok(());
            };
            // With the replacement `/$1`, a client could otherwise choose a host, as in `//example.com`.
            if location.starts_with(['/', '\\']) && !substitution.replacement().starts_with("//") {
                location = format!("/{}", location.trim_start_matches(['/', '\\']));
            }
            Err(Reply::redirect(status(*is_permanent), location.into_bytes()))
        }
    }
}
