//! Routes with the role that users need for them.

use std::convert::Infallible;

use axum::handler::Handler;
use axum::routing::{self, MethodRouter};
use axum::{Extension, Router};
use http::Method;
use model::UserRole;

use crate::request::App;

/// Routes, each of which declares the role that users of the API need.
#[derive(Default)]
pub(super) struct Routes {
    router: Router<App>,
    roles: Vec<(Method, String, UserRole)>,
}

macro_rules! methods {
    ($($name:ident $method:ident),*) => {
        $(
            pub fn $name<H: Handler<T, App>, T: 'static>(self, role: UserRole, path: &str, handler: H) -> Self {
                self.add(Method::$method, role, path, routing::$name(handler))
            }
        )*
    };
}

impl Routes {
    methods!(get GET, head HEAD, post POST, put PUT, delete DELETE);

    fn add(
        mut self,
        method: Method,
        role: UserRole,
        path: &str,
        handler: MethodRouter<App, Infallible>,
    ) -> Self {
        self.router = self.router.route(path, handler);
        self.roles.push((method, path.to_owned(), role));
        self
    }

    pub fn merge(mut self, other: Self) -> Self {
        self.router = self.router.merge(other.router);
        self.roles.extend(other.roles);
        self
    }

    /// Gives the handlers of all routes a value.
    pub fn with_extension<T: Clone + Send + Sync + 'static>(mut self, value: T) -> Self {
        self.router = self.router.layer(Extension(value));
        self
    }

    #[cfg(test)]
    pub fn paths(&self) -> impl Iterator<Item = (&Method, &str)> {
        self.roles.iter().map(|(method, path, _)| (method, path.as_str()))
    }

    pub fn into_parts(self) -> (Router<App>, RouteRoles) {
        (self.router, RouteRoles::new(self.roles))
    }
}

/// The roles that requests need.
#[derive(Clone)]
pub(crate) struct RouteRoles(matchit::Router<Vec<(Method, UserRole)>>);

impl RouteRoles {
    fn new(mut roles: Vec<(Method, String, UserRole)>) -> Self {
        roles.sort_by(|(_, a, _), (_, b, _)| a.cmp(b));
        let mut router = matchit::Router::new();
        for routes in roles.chunk_by(|(_, a, _), (_, b, _)| a == b) {
            let methods = routes.iter().map(|(method, _, role)| (method.clone(), *role)).collect();
            router.insert(&routes[0].1, methods).expect("the same paths are valid for axum");
        }
        Self(router)
    }

    /// Returns the role that a request needs. One without a route is refused by the router.
    pub fn required(&self, method: &Method, path: &str) -> UserRole {
        // These contain files of images, unlike the other requests below this path.
        if path.starts_with("/images/") && path.ends_with("/get") {
            return UserRole::Admin;
        }
        let Ok(found) = self.0.at(path) else { return UserRole::Admin };
        let role_for = |method: &Method| found.value.iter().find(|(known, _)| known == method);
        // Routes for GET respond to HEAD as well.
        let head = || role_for(&Method::GET).filter(|_| *method == Method::HEAD);
        role_for(method).or_else(head).map_or(UserRole::Admin, |(_, role)| *role)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes;

    #[test]
    fn roles_depend_on_method_and_path() {
        let (_, roles) = routes::all().into_parts();

        for (method, path, expected) in [
            (Method::GET, "/containers/json", UserRole::View),
            (Method::HEAD, "/_ping", UserRole::View),
            (Method::GET, "/images/a/b/json", UserRole::View),
            (Method::GET, "/images/a/b/get", UserRole::Admin),
            (Method::POST, "/services/create", UserRole::Deploy),
            (Method::DELETE, "/secrets/a", UserRole::Deploy),
            (Method::HEAD, "/containers/a/archive", UserRole::Deploy),
            (Method::POST, "/containers/create", UserRole::Admin),
            (Method::GET, "/swarm/unlockkey", UserRole::Admin),
            (Method::POST, "/drover/nodes/a/binaries/b/stage", UserRole::Admin),
            (Method::POST, "/drover/nodes/a/binaries/b/install", UserRole::Admin),
            (Method::POST, "/drover/swarm/backup", UserRole::Admin),
            (Method::POST, "/drover/swarm/restore", UserRole::Admin),
            (Method::PUT, "/services/a", UserRole::Admin),
            (Method::GET, "/unknown", UserRole::Admin),
        ] {
            assert_eq!(roles.required(&method, path), expected, "{method} {path}");
        }
    }
}
