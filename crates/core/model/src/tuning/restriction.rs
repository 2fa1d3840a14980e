//! The labels that restrict the access to routes, and their counterparts in another spec.

use crate::Labels;

/// The options of routes that refuse requests. An option set may have any of them.
const OPTIONS: [&str; 9] = [
    "allow",
    "basic_auth",
    "body_limit",
    "deny",
    "forward_auth",
    "forward_auth_cookies",
    "forward_auth_headers",
    "rate_limit",
    "use",
];
/// The same for the types of Traefik's middlewares.
const TRAEFIK_TYPES: [&str; 5] = ["basicauth", "forwardauth", "ipallowlist", "ipwhitelist", "ratelimit"];

/// An added or changed restriction.
#[derive(Clone)]
pub(super) struct Restriction {
    pub label: String,
    location: Location,
    before: String,
    after: String,
}

#[derive(Clone)]
enum Location {
    /// An option of the routes in the label `group`. `urls` are those that no other label has.
    Route { group: String, option: String, urls: Vec<String> },
    /// The list of middlewares of the router whose labels have this prefix.
    TraefikRouter { prefix: String },
    /// A setting of the middleware with this name.
    TraefikMiddleware { name: String, is_new: bool },
}

impl Restriction {
    /// Returns the restrictions in the order of their labels, in which each follows those that it depends on.
    pub fn between(before: &Labels, after: &Labels) -> Vec<Self> {
        let changed = after.iter().filter(|(label, text)| before.get(*label) != Some(*text));
        let restrictions = changed.filter_map(|(label, text)| {
            Some(Self {
                label: label.clone(),
                location: Location::of(label, before, after)?,
                before: before.get(label).cloned().unwrap_or_default(),
                after: text.clone(),
            })
        });
        restrictions.collect()
    }

    pub fn apply(&self, labels: &mut Labels) {
        let is_list = match &self.location {
            Location::Route { option, .. } => matches!(option.as_str(), "deny" | "use"),
            Location::TraefikRouter { .. } => true,
            Location::TraefikMiddleware { .. } => false,
        };
        for name in self.counterparts(labels) {
            let own = labels.get(&name).map_or("", String::as_str);
            let text = if is_list { self.extend(own) } else { self.after.clone() };
            if !text.is_empty() {
                labels.insert(name, text);
            }
        }
    }

    /// Returns the names that this label has among other labels.
    fn counterparts(&self, labels: &Labels) -> Vec<String> {
        let fits = match &self.location {
            Location::Route { group, option, urls } => {
                let same = route_groups(labels).filter(|(name, text)| {
                    *name == group || items(text).any(|url| urls.iter().any(|it| it == url))
                });
                let has_effect = |name: &&String| {
                    !option.starts_with("forward_auth_")
                        || labels.contains_key(&format!("{name}.forward_auth"))
                };
                let names = same.map(|(name, _)| name).filter(has_effect);
                return names.map(|name| format!("{name}.{option}")).collect();
            }
            Location::TraefikRouter { prefix } => labels.keys().any(|name| name.starts_with(prefix.as_str())),
            Location::TraefikMiddleware { name, is_new } => *is_new || traefik_type(labels, name).is_some(),
        };
        Vec::from_iter(fits.then(|| self.label.clone()))
    }

    /// Returns a list with the added items. Each item restricts, so none is removed.
    fn extend(&self, own: &str) -> String {
        if own == self.before && added(&self.after, &self.before).next().is_none() {
            return self.after.clone();
        }
        let new = added(&self.before, &self.after).filter(|item| items(own).all(|it| it != *item));
        Some(own).filter(|own| !own.is_empty()).into_iter().chain(new).collect::<Vec<_>>().join(",")
    }
}

impl Location {
    /// Returns `None` for a label that restricts nothing.
    fn of(label: &str, before: &Labels, after: &Labels) -> Option<Self> {
        if let Some((group, option)) = label::split_route(label) {
            let option = option.filter(|option| OPTIONS.contains(option))?.to_owned();
            let is_unique = |url: &&str| {
                route_groups(after).all(|(name, text)| name == group || items(text).all(|it| it != *url))
            };
            let urls = items(after.get(group)?).filter(is_unique).map(str::to_owned).collect();
            return Some(Self::Route { group: group.to_owned(), option, urls });
        }
        let restricts = |kind: &str| TRAEFIK_TYPES.iter().any(|it| it.eq_ignore_ascii_case(kind));
        if let Some((name, kind)) = split_traefik_middleware(label) {
            let is_new = traefik_type(before, name).is_none();
            return restricts(kind).then(|| Self::TraefikMiddleware { name: name.to_owned(), is_new });
        }
        let prefix =
            label.strip_suffix("middlewares").filter(|it| it.starts_with("traefik.http.routers."))?;
        // A middleware of another service may be a restriction.
        added(before.get(label).map_or("", String::as_str), after.get(label)?)
            .any(|item| {
                traefik_type(after, item.split_once('@').map_or(item, |it| it.0)).is_none_or(restricts)
            })
            .then(|| Self::TraefikRouter { prefix: prefix.to_owned() })
    }
}

/// Returns the labels that have URLs.
fn route_groups(labels: &Labels) -> impl Iterator<Item = (&String, &String)> {
    labels.iter().filter(|(name, _)| matches!(label::split_route(name), Some((_, None))))
}

fn items(list: &str) -> impl Iterator<Item = &str> {
    route::split_urls(list)
}

fn added<'a>(before: &'a str, after: &'a str) -> impl Iterator<Item = &'a str> {
    items(after).filter(move |item| items(before).all(|it| it != *item))
}

/// Returns the name and the type of the middleware that a label defines.
fn split_traefik_middleware(label: &str) -> Option<(&str, &str)> {
    let mut parts = label.strip_prefix("traefik.http.middlewares.")?.split('.');
    parts.next().zip(parts.next())
}

fn traefik_type<'a>(labels: &'a Labels, name: &str) -> Option<&'a str> {
    labels.keys().filter_map(|label| split_traefik_middleware(label)).find(|it| it.0 == name).map(|it| it.1)
}
