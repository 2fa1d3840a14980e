//! Warnings about labels that have no effect.

use std::fmt;

use crate::name::{NAMED_ROUTE_PREFIX, PREFIX};
use crate::{
    CATALOGUE, Change, Group, Label, Labels, Object, ROUTE, find, reserved, split_port, split_route,
};

/// The limit of warnings about one object. They are also sent as headers, whose size clients limit.
const WARNINGS_MAX: usize = 10;
/// The number of characters of a name that are shown and compared.
const NAME_CHARS_MAX: usize = 100;

/// A `drover.*` label that lacks the effect which its author expects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning<'l> {
    pub name: &'l str,
    /// The object that has the label.
    pub object: Object,
    cause: Cause,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    UnknownOrMisplaced,
    /// `drover.routes.OPTION`, which defines a route of that name.
    OptionAsRouteName(&'static str),
    /// An option of a port that the containers do not publish.
    UnusedPort(u16),
}

/// Returns the first warnings about the labels of an object.
pub fn warnings(object: Object, labels: &Labels) -> impl Iterator<Item = Warning<'_>> {
    reserved(labels)
        .filter(|(name, _)| !crate::is_removed(name))
        .filter(move |(name, _)| {
            find(name).is_none_or(|label| ![object, Object::Imported].contains(&label.object))
        })
        .take(WARNINGS_MAX)
        .map(move |(name, _)| Warning { name, object, cause: Cause::UnknownOrMisplaced })
}

/// Returns the first warnings about valid labels of a service that are probably mistakes. `targets` are the ports of its
/// containers that it publishes.
pub fn probable_mistakes<'l>(labels: &'l Labels, targets: &[u32]) -> Vec<Warning<'l>> {
    let cause = |name: &str| {
        if !name.starts_with(PREFIX) {
            return name
                .get(..PREFIX.len())?
                .eq_ignore_ascii_case(PREFIX)
                .then_some(Cause::UnknownOrMisplaced);
        }
        find(name)?;
        if let Some(route) = name.strip_prefix(NAMED_ROUTE_PREFIX) {
            let option = Group::Route.find(route)?;
            let has_options =
                Group::Route.options().any(|own| labels.contains_key(&format!("{name}.{}", own.option())));
            return (!has_options).then_some(Cause::OptionAsRouteName(option.name));
        }
        let (target, _) = split_port(name)?;
        (!targets.contains(&target.into())).then_some(Cause::UnusedPort(target))
    };
    let warning = |name: &'l String| Some(Warning { name, object: Object::Service, cause: cause(name)? });
    labels.keys().filter_map(warning).take(WARNINGS_MAX).collect()
}

impl fmt::Display for Warning<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the label {} ", printable(self.name))?;
        match self.cause {
            Cause::UnknownOrMisplaced => f.write_str("has no effect")?,
            Cause::OptionAsRouteName(option) => {
                return write!(f, "defines another route, not an option: did you mean {option}?");
            }
            Cause::UnusedPort(port) => {
                return write!(
                    f,
                    "has no effect: no published port has the target {port}; name the port of the containers"
                );
            }
        }
        let Some((label, name)) = nearest(self.name) else {
            return f.write_str(": Drover has no such label; remove it, or use another prefix");
        };
        if label.change == Change::SetByDrover {
            return write!(f, ": Drover sets {name} itself");
        }
        if label.object == self.object {
            return write!(f, ": did you mean {name}?");
        }
        match (label.object, label.flag) {
            (Object::Container, Some(flag)) if self.object == Object::StandaloneContainer => {
                write!(f, " outside of services: use {flag}")
            }
            (Object::Container, _) => write!(
                f,
                " there: set {name} on the containers, with --container-label or in a compose file under labels"
            ),
            (Object::Cluster, Some(flag)) => write!(f, " there: use `swarm update {flag}`"),
            (Object::Service, _) => {
                write!(f, " there: set {name} on the service, in a compose file under deploy.labels")
            }
            (_, _) => f.write_str(" there"),
        }
    }
}

/// The end of an error message about an unknown label: the one that was probably meant, if there is any.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Suggestion(Option<String>);

impl Suggestion {
    pub fn for_name(name: &str) -> Self {
        Self(nearest(name).filter(|_| find(name).is_none()).map(|(_, name)| name))
    }

    /// Suggests one of some options, without the rest of its label.
    pub fn for_option(name: &str, options: &[&str]) -> Self {
        let option = nearest(name).map(|(label, _)| label.option());
        Self(option.filter(|option| options.contains(option)).map(str::to_owned))
    }
}

impl fmt::Display for Suggestion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|name| write!(f, " (did you mean {name}?)"))
    }
}

/// Returns the most similar label, and its name with the port or the route that `name` has.
fn nearest(name: &str) -> Option<(&'static Label, String)> {
    let name = printable(name);
    let target = name.split('.').find_map(|part| part.parse().ok());
    let route = split_route(&name).map_or(ROUTE.name, |(urls, _)| urls);
    let typed = name.to_ascii_lowercase().strip_prefix(PREFIX)?.to_owned();
    let candidates = CATALOGUE.iter().filter_map(|label| {
        let candidate = target.map_or(label.name.to_owned(), |target| label.for_port(target));
        let candidate = candidate.replacen(ROUTE.name, route, 1);
        let known = candidate.strip_prefix(PREFIX)?.to_ascii_lowercase();
        let distance = strsim::osa_distance(&typed, &known);
        // People also leave out parts, as in `drover.fencing` and `drover.basic_auth`, or add some.
        let is_part =
            typed.len() >= 4 && known.contains(&typed) || *label != ROUTE && typed.starts_with(&known);
        let is_similar = is_part || distance <= (known.len() / 3).min(3);
        // Nobody means a label that users do not set.
        (distance == 0 || is_similar && label.change != Change::SetByDrover)
            .then_some((distance, label, candidate))
    });
    candidates.min_by_key(|(distance, _, _)| *distance).map(|(_, label, name)| (label, name))
}

fn printable(name: &str) -> String {
    format::escape::field(&format::ellipsize(name, NAME_CHARS_MAX)).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(object: Object, names: impl IntoIterator<Item = String>) -> Vec<String> {
        let labels = names.into_iter().map(|name| (format!("drover.{name}"), String::new())).collect();
        warnings(object, &labels).map(|warning| warning.to_string()).collect()
    }

    #[test]
    fn unknown_and_misplaced_labels_get_a_suggestion() {
        for (object, name, expected) in [
            (Object::Service, "drain.timout", "did you mean drover.drain.timeout?"),
            (Object::Service, "Volume", "did you mean drover.volumes?"),
            (Object::Service, "fencing", "did you mean drover.fencing.timeout?"),
            (Object::Service, "routes", "did you mean drover.route?"),
            (Object::Service, "basic_auth", "did you mean drover.route.basic_auth?"),
            (Object::Service, "ports.80.app-protocol", "did you mean drover.port.80.app_protocol?"),
            (Object::Service, "port.080.app_protocol", "did you mean drover.port.80.app_protocol?"),
            (Object::Service, "xylophone", "no such label"),
            (Object::Service, "privileged", "--container-label"),
            (Object::Service, "acme.email", "swarm update --acme-email"),
            (Object::Service, "node", "sets drover.node itself"),
            (Object::Container, "routes.Admin.prot", "set drover.routes.Admin.port on the service"),
            (Object::Volume, "volumes", "under deploy.labels"),
            (Object::StandaloneContainer, "devices", "use --device"),
            (Object::Cluster, "traefik-labels", "did you mean drover.traefik_labels?"),
        ] {
            let text = texts(object, [name.to_owned()]).concat();

            assert!(text.contains(expected), "{name}: {text}");
        }
    }

    #[test]
    fn valid_labels_that_are_probably_mistakes_get_a_warning() {
        let text = |names: &[&str]| -> String {
            let labels = names.iter().map(|name| ((*name).to_owned(), String::new())).collect();
            probable_mistakes(&labels, &[80]).iter().map(Warning::to_string).collect()
        };

        assert!(text(&["drover.routes.rate_limit"]).contains("did you mean drover.route.rate_limit?"));
        assert!(text(&["Drover.route.basic_auth"]).contains("did you mean drover.route.basic_auth?"));
        assert!(text(&["drover.port.9000.app_protocol"]).contains("the target 9000"));
        assert_eq!(text(&["drover.port.80.app_protocol", "drover.routes.admin", "drover.route.port"]), "");
        assert_eq!(text(&["drover.routes.redirect", "drover.routes.redirect.redirect"]), "");
    }

    #[test]
    fn labels_on_their_object_and_those_of_others_get_no_warning() {
        for label in CATALOGUE {
            let names = [label.for_port(80), "drovers.a".to_owned(), "com.example".to_owned()];
            let labels = names.map(|name| (name, String::new())).into();

            assert_eq!(warnings(label.object, &labels).next(), None);
        }
    }

    #[test]
    fn warnings_are_few_short_and_without_control_characters() {
        let names = (0..100).map(|number| format!("routes.{number}\x1b\n{}", "é".repeat(10_000)));

        let texts = texts(Object::Container, names);

        assert_eq!(texts.len(), WARNINGS_MAX);
        assert!(texts.iter().all(|text| text.len() < 600 && !text.contains(char::is_control)), "{texts:?}");
    }
}
