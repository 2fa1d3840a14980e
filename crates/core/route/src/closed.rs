//! Labels of format version 3 that put a password which nobody has on the URLs of a service.

use std::collections::BTreeSet;

use label::split_route;

use crate::{Labels, PathKind, PathMatch, Route, Scheme, split_urls, url};

const NOBODY: &str = "closed:{SHA}AAAAAAAAAAAAAAAAAAAAAAAAAAA=";

/// Returns labels that close the URLs in Drover's own labels.
pub fn closed_labels(labels: &Labels) -> Labels {
    let is_passthrough = |url| matches!(url::parse(url), Ok((Scheme::Tls, ..)));
    let mut closed = labels.clone();
    closed.retain(|label, _| {
        matches!(split_route(label), Some((_, None | Some("certificate" | "port" | "weight"))))
    });
    for (label, urls) in labels {
        if matches!(split_route(label), Some((_, None))) && !split_urls(urls).any(is_passthrough) {
            closed.insert(format!("{label}.{}", label::ROUTE_BASIC_AUTH.option()), NOBODY.to_owned());
        }
    }
    closed
}

/// Returns labels of [`LabelFormat::Traefik`](crate::LabelFormat::Traefik) that close the URLs of strict routes, whatever
/// their conditions.
pub fn closed_traefik_labels(routes: &[Route]) -> Labels {
    let urls: BTreeSet<_> = routes.iter().map(|route| (route.scheme, &route.host, &route.path)).collect();
    let mut closed = Labels::new();
    closed.insert("traefik.http.middlewares.closed.basicauth.users".to_owned(), NOBODY.to_owned());
    for (number, (scheme, host, path)) in urls.into_iter().enumerate() {
        let rule = format!("Host(`{host}`) && {}", path_matcher(path));
        for (option, value) in [("rule", &*rule), ("entrypoints", scheme.as_str()), ("middlewares", "closed")]
        {
            closed.insert(format!("traefik.http.routers.{number}.{option}"), value.to_owned());
        }
    }
    closed
}

fn path_matcher(PathMatch { path, kind }: &PathMatch) -> String {
    let name = if *kind == PathKind::Exact { "Path" } else { "PathPrefix" };
    // The path is from a rule, where it cannot contain both kinds of quotes.
    let quote = if path.contains('`') { '"' } else { '`' };
    format!("{name}({quote}/{}{quote})", path.trim_start_matches('/'))
}
