//! The routes, each with its permission.

use std::convert::Infallible;

use axum::Router;
use axum::handler::Handler;
use axum::routing::{self, MethodRouter};
use http::Method;
use percent_encoding::percent_decode_str;

use crate::permission::Permission;
use crate::request::App;

/// The parameter that takes the rest of a path. Names of images contain slashes, so that the router cannot match what
/// follows them: `/images/{*rest}/json` is routed as `/images/{*rest}`.
const REST: &str = "{*rest}";

/// Routes, each of which declares its permission.
#[derive(Default)]
pub(super) struct Routes {
    router: Router<App>,
    declared: Vec<Route>,
}

#[derive(Debug, Clone)]
struct Route {
    method: Method,
    pattern: String,
    permission: Permission,
}

impl Route {
    /// Returns the part of the pattern that the router matches, and the end that the handler does.
    fn split(&self) -> (&str, &str) {
        self.pattern.split_at(self.pattern.find(REST).map_or(self.pattern.len(), |start| start + REST.len()))
    }
}

macro_rules! methods {
    ($($name:ident $method:ident),*) => {
        $(
            pub fn $name<H: Handler<T, App>, T: 'static>(self, permission: Permission, path: &str, handler: H) -> Self {
                self.add(Route { method: Method::$method, pattern: path.to_owned(), permission }, routing::$name(handler))
            }
        )*
    };
}

impl Routes {
    methods!(get GET, head HEAD, post POST, put PUT, delete DELETE);

    /// Adds a route. Those that differ only after [`REST`] share the handler of the first.
    fn add(mut self, route: Route, handler: MethodRouter<App, Infallible>) -> Self {
        let (path, _) = route.split();
        if !self.paths().any(|known| known == (&route.method, path)) {
            self.router = self.router.route(path, handler);
        }
        self.declared.push(route);
        self
    }

    pub fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.declared.extend(other.declared);
        self
    }

    pub fn paths(&self) -> impl Iterator<Item = (&Method, &str)> {
        self.declared.iter().map(|route| (&route.method, route.split().0))
    }

    pub fn into_parts(self) -> (Router<App>, RouteTable) {
        (self.router, RouteTable::new(self.declared))
    }
}

/// Finds the route of a request before its handler runs, in the same way as the router.
#[derive(Clone)]
pub(crate) struct RouteTable(matchit::Router<Vec<Route>>);

/// The route of a request.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MatchedRoute<'a> {
    pub pattern: &'a str,
    pub permission: Permission,
    /// The decoded values of the parameters in the pattern.
    pub parameters: Vec<String>,
}

impl RouteTable {
    fn new(mut routes: Vec<Route>) -> Self {
        routes.sort_by(|a, b| a.split().0.cmp(b.split().0));
        let mut router = matchit::Router::new();
        for routes in routes.chunk_by(|a, b| a.split().0 == b.split().0) {
            router.insert(routes[0].split().0, routes.to_vec()).expect("the same paths are valid for axum");
        }
        Self(router)
    }

    /// Returns the path with which a request reaches an object that is named like a route of another method, such as
    /// `/services/%63reate` for `DELETE /services/create`. The router chooses by the path first.
    pub fn escape_name(&self, method: &Method, path: &str) -> Option<String> {
        let found = self.0.at(path).ok()?;
        if !found.params.is_empty() || found.value.iter().any(|route| route.method == method) {
            return None;
        }
        let (collection, name) = path.rsplit_once('/')?;
        let escaped = format!("{collection}/%{:02X}{}", name.bytes().next()?, name.get(1..)?);
        self.find(method, &escaped).map(|_| escaped.clone())
    }

    pub fn find(&self, method: &Method, path: &str) -> Option<MatchedRoute<'_>> {
        let found = self.0.at(path).ok()?;
        let decode = |(_, value)| percent_decode_str(value).decode_utf8_lossy().into_owned();
        let mut parameters: Vec<String> = found.params.iter().map(decode).collect();
        let last = parameters.last().map_or("", String::as_str);
        let route =
            found.value.iter().find(|route| route.method == method && last.ends_with(route.split().1))?;
        if let Some(last) = parameters.last_mut() {
            last.truncate(last.len() - route.split().1.len());
        }
        Some(MatchedRoute { pattern: &route.pattern, permission: route.permission, parameters })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use model::UserRole;

    use super::*;
    use crate::permission::Content;
    use crate::routes;

    #[test]
    fn permissions_follow_the_route_and_not_the_spelling() {
        let (_, table) = routes::all().into_parts();

        for (method, path, expected) in [
            (Method::HEAD, "/_ping", Some(Permission::Read(Content::Public))),
            (Method::GET, "/services/stats", Some(Permission::Read(Content::Stack))),
            (Method::GET, "/images/a/get/json", Some(Permission::Read(Content::Shared))),
            (Method::GET, "/images/a/json/get", Some(Permission::Administer)),
            (Method::GET, "/images/a/%67et", Some(Permission::Administer)),
            (Method::GET, "/images/a%2Fget", Some(Permission::Administer)),
            (Method::GET, "/images/a/histor%79", Some(Permission::Read(Content::History))),
            (Method::GET, "/images/a/other", None),
            (Method::POST, "/services/create/update", Some(Permission::Write)),
            (Method::POST, "/containers/create/exec", Some(Permission::CreateExec)),
            (Method::PUT, "/services/a", None),
        ] {
            assert_eq!(table.find(&method, path).map(|route| route.permission), expected, "{method} {path}");
        }
    }

    #[test]
    fn objects_may_be_named_like_the_routes_of_other_methods() {
        let (_, table) = routes::all().into_parts();

        for (method, path, expected) in [
            (Method::GET, "/services/create", Some("create")),
            (Method::DELETE, "/volumes/prune", Some("prune")),
            (Method::DELETE, "/images/json", Some("json")),
            (Method::POST, "/services/create", None),
            (Method::DELETE, "/services/web", None),
            (Method::DELETE, "/info", None),
        ] {
            let escaped = table.escape_name(&method, path);

            let name = escaped.map(|path| table.find(&method, &path).unwrap().parameters.concat());
            assert_eq!(name.as_deref(), expected, "{method} {path}");
        }
    }

    #[test]
    fn only_these_routes_are_for_viewers_without_being_get_requests() {
        let routes = routes::all().declared;

        let for_viewers = routes.iter().filter(|route| route.permission.role() == UserRole::View);
        let others = for_viewers.filter(|route| route.method != Method::GET);

        let patterns: BTreeSet<&str> = others.map(|route| route.pattern.as_str()).collect();
        assert_eq!(patterns, ["/_ping", "/containers/{id}/wait"].into());
    }

    #[test]
    fn routes_that_concern_a_container_or_a_process_name_it_first() {
        for Route { pattern, permission, .. } in routes::all().declared {
            let prefix = match permission {
                Permission::AccessTask | Permission::QueryTask | Permission::CreateExec => {
                    "/containers/{id}/"
                }
                Permission::AccessExec => "/exec/{id}/",
                Permission::Read(_)
                | Permission::Validate
                | Permission::ReadVariables
                | Permission::Renew
                | Permission::Write
                | Permission::Administer
                | Permission::Inspect
                | Permission::Build
                | Permission::ConnectBuilder => "/",
            };

            assert!(pattern.starts_with(prefix), "{pattern}");
        }
    }
}
