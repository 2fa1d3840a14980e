//! The messages about keys that a mapping does not have.

use crate::location::{Diagnostics, Location};
use crate::schema::{FILE, Key, Table};

/// The start of the extension fields that only Drover defines.
const RESERVED_PREFIX: &str = "x-drover";
/// The maximum number of keys listed in the error for an unknown one.
const KEYS_LISTED_MAX: usize = 12;

/// Records an error, unless the key is an extension field of the user or of another program.
pub(super) fn report(name: &str, table: &Table, at: &Location, diagnostics: &mut Diagnostics) {
    if !name.starts_with("x-") || name.to_ascii_lowercase().starts_with(RESERVED_PREFIX) {
        diagnostics.errors.push(at.problem(format!("unknown key `{name}`: {}", suggestion(name, table))));
    } else if let Some(places) = places_of(name).filter(|_| !std::ptr::eq(table, &FILE)) {
        // At the top of a file, such keys hold anchors.
        diagnostics.warn(at.problem(format!("`{name}` has no effect here: it belongs {places}")));
    }
}

fn suggestion(name: &str, table: &Table) -> String {
    let is_reserved = name.to_ascii_lowercase().starts_with(RESERVED_PREFIX);
    let mut candidates: Vec<&Key> = table.keys.iter().collect();
    if is_reserved {
        let all = FILE.nested_keys().into_iter().map(|(_, key)| key);
        candidates.extend(all.filter(|key| key.recommended_name().starts_with(RESERVED_PREFIX)));
    }
    let written = without_prefix(name);
    let distance = |key: &Key| strsim::osa_distance(&written, &without_prefix(key.name));
    // Typing errors rarely affect more than a third of the letters.
    candidates.retain(|key| distance(key) <= written.len().div_ceil(3));
    if let Some(key) = candidates.into_iter().min_by_key(|key| distance(key)) {
        let nearest = key.recommended_name();
        return match places_of(&nearest).filter(|_| table.find(&nearest).is_none()) {
            Some(places) => format!("`{nearest}` belongs {places}"),
            None => format!("did you mean `{nearest}`?"),
        };
    }
    let mut names: Vec<String> = table.keys.iter().map(Key::recommended_name).collect();
    names.retain(|name| !is_reserved || name.starts_with(RESERVED_PREFIX));
    let ellipsis = if names.len() > KEYS_LISTED_MAX { " …" } else { "" };
    names.truncate(KEYS_LISTED_MAX);
    if names.is_empty() {
        return format!("no key starts with `{RESERVED_PREFIX}` here: remove or rename it");
    }
    format!("there are {}{ellipsis}", names.join(", "))
}

/// Returns the part of a name that is compared. The cost grows with its length, and no key is longer.
fn without_prefix(name: &str) -> String {
    let start = name.chars().take(50).collect::<String>().to_ascii_lowercase();
    start.trim_start_matches(RESERVED_PREFIX).trim_start_matches(['-', '_', '.']).replace('-', "_")
}

/// Describes the mappings that have the key with this recommended name.
fn places_of(name: &str) -> Option<String> {
    let mut places = Vec::new();
    for (path, _) in FILE.nested_keys().into_iter().filter(|(_, key)| key.recommended_name() == name) {
        places.push(if path.is_empty() {
            "at the top of the file".to_owned()
        } else {
            format!("below `{}`", path.join("."))
        });
    }
    (!places.is_empty()).then(|| places.join(" or "))
}

#[cfg(test)]
mod tests {
    use crate::fixture::project;

    #[test]
    fn unknown_key_of_drover_is_an_error_with_a_suggestion() {
        let service = |keys: &str| format!("services: {{a: {{image: x, {keys}}}}}");
        for (file, expected) in [
            (service("x-drover-route: a.test"), "`x-drover-route`: did you mean `x-drover-routes`?"),
            (service("x-drover_routes: a.test"), "did you mean `x-drover-routes`?"),
            (service("X-Drover-Routes: a.test"), "did you mean `x-drover-routes`?"),
            (service("x-drover: {routes: a.test}"), "there are x-drover-routes"),
            (
                service("x-drover-max-concurrency: 1"),
                "`x-drover-max_concurrency` belongs below `services.NAME.deploy`",
            ),
            (service("x-drover-release: {}"), "belongs at the top of the file"),
            (service("deploy: {x-drover-route: a.test}"), "`x-drover-routes` belongs below `services.NAME`"),
            (service("deploy: {x-drover-replicas: 2}"), "did you mean `replicas`?"),
            (service("deploy: {update_config: {x-drover-probe: /}}"), "did you mean `x-drover-probes`?"),
            (service("ports: [{target: 80, x-drover-unheard_of: 1}]"), "remove or rename it"),
            ("volumes: {a: {x-drover-backups: false}}".into(), "did you mean `x-drover-backup`?"),
            ("x-drover-releases: {}".into(), "did you mean `x-drover-release`?"),
            ("x-drover-routes: [a.test]".into(), "belongs below `services.NAME`"),
        ] {
            let error = project(&[("compose.yaml", &file)]).unwrap_err().to_string();

            assert!(error.ends_with(expected), "{file}: {error}");
        }
    }

    #[test]
    fn other_extension_fields_are_accepted() {
        for (keys, expected) in [
            ("x-other: 1, labels: {x-drover-a: b}, deploy: {x-drover-max-concurrency: 1}", None),
            (
                "volumes: [{type: bind, source: ./a, target: /a, x-ship: true}]",
                Some("`services.NAME.volumes.bind`"),
            ),
        ] {
            let file = format!("x-ship: {{x-drover-a: 1}}\nservices: {{a: {{image: x, {keys}}}}}");

            let project = project(&[("compose.yaml", &file)]).unwrap();

            assert_eq!(project.warnings().len(), usize::from(expected.is_some()), "{keys}");
            assert!(expected.is_none_or(|text| project.warnings()[0].what.contains(text)), "{keys}");
        }
    }
}
