use std::path::Path;

use super::*;
use crate::{BuildMode, LoadRequest, Stack, fixture};

type Fields = &'static [(&'static str, &'static str)];

/// Returns the fields that a key requires beside it in its table, and in the table above.
fn required_siblings(path: &str, key: &str) -> (Fields, Fields) {
    match (path, key) {
        ("services.web.env_file", "path") => (&[("path", "other.env")], &[]),
        ("services.web.env_file", "required") => (&[("path", "missing.env")], &[]),
        ("services.web.env_file", _) => (&[("path", "app.env")], &[]),
        ("services.web.triggers.schedule", _) => (&[("cron", "\"0 4 * * *\"")], &[]),
        ("services.web.ports", _) => (&[("target", "99")], &[]),
        ("services.web.routes", "forward_auth_headers" | "forward_auth_cookies") => {
            (&[("url", "a.test"), ("forward_auth", "\"http://auth\"")], &[])
        }
        ("services.web.routes", _) => (&[("url", "\"https://a.test/b\"")], &[]),
        ("services.web.volumes", _) => (&[("target", "/x")], &[]),
        ("services.web.volumes.bind", _) => (&[], &[("type", "bind"), ("source", "/srv")]),
        ("services.web.volumes.volume", _) => (&[], &[("source", "site")]),
        ("services.web.volumes.tmpfs", _) => (&[], &[("type", "tmpfs")]),
        ("services.web.volumes.image", _) => (&[], &[("type", "image"), ("source", "x")]),
        ("services.web.secrets" | "services.web.build.secrets", _) => (&[("source", "other")], &[]),
        ("services.web.configs", _) => (&[("source", "other")], &[]),
        ("services.web.extends", "file") => (&[("service", "extended")], &[]),
        ("services.web.extends", _) => (&[("file", "base.yaml"), ("service", "extended")], &[]),
        ("services.web.ulimits.web" | "services.web.build.ulimits.web", _) => {
            (&[("soft", "5"), ("hard", "6")], &[])
        }
        ("services.web.devices", _) => (&[("source", "/dev/a")], &[]),
        ("services.web.deploy.resources.reservations.devices" | "services.web.gpus", "driver") => {
            (&[("capabilities", "[gpu]"), ("count", "all")], &[])
        }
        ("services.web.deploy.resources.reservations.devices", "device_ids") => {
            (&[("capabilities", "[gpu]")], &[])
        }
        ("services.web.deploy.resources.reservations.generic_resources.discrete_resource_spec", _) => {
            (&[("kind", "a")], &[])
        }
        ("networks.web.ipam.config", "subnet") => (&[], &[]),
        ("networks.web.ipam.config", _) => (&[("subnet", "10.9.0.0/24")], &[]),
        ("services.web.deploy.resources.reservations.devices", _) => (&[("capabilities", "[x]")], &[]),
        ("services.web", "pull_policy") => (&[("image", "\"x:1\""), ("build", ".")], &[]),
        ("services.web", _) => (&[("image", "x")], &[]),
        ("volumes.web.backup", "service") => (&[("command", "x"), ("service", "db")], &[]),
        ("include", "path") => (&[("path", "third.yaml")], &[]),
        ("include", _) => (&[("path", "other.yaml")], &[]),
        ("secrets.web" | "configs.web", "file" | "environment" | "external") => (&[], &[]),
        ("secrets.web" | "configs.web", _) => (&[("content", "z")], &[]),
        ("secrets.web.external" | "configs.web.external", _) => (&[], &[]),
        _ => (&[], &[]),
    }
}

/// Files and definitions that the examples refer to.
const FILES: &[(&str, &str)] = &[
    ("app.env", "A='1'"),
    ("app.labels", "A=1"),
    ("key.txt", "key"),
    ("site.conf", "site"),
    ("base.yaml", "services: {extended: {hostname: far}, base: {hostname: b}}"),
    ("third.yaml", "services: {third: {image: x}}"),
    ("other.yaml", "services: {other: {image: x, hostname: \"h${OTHER:-}\", volumes: [./a:/a]}}"),
    ("other.env", "OTHER=1"),
];

/// A service that uses all top-level objects.
const FULL_SERVICE: &str =
    "{image: x, networks: [web, back], volumes: [\"web:/w\"], secrets: [web], configs: [web]}";

fn fragment(fields: &[(&str, &str)], key: &str, value: &str) -> String {
    let other_fields =
        fields.iter().filter(|(name, _)| *name != key).map(|(name, value)| format!("{name}: {value}"));
    let own_field = (!key.is_empty()).then(|| format!("{key}: {value}"));
    other_fields.chain(own_field).collect::<Vec<_>>().join(", ")
}

/// Loads a file with a fragment added at the top level.
fn read(fragment: &str) -> (Option<String>, Result<Stack, String>, Vec<String>) {
    let merged = format!("{{{fragment}}}");
    let base = format!(
        "services: {{user: {FULL_SERVICE}, extended: {{image: x, hostname: near}}, base: {{image: x, hostname: b}}, \
         db: {{image: x}}}}\n\
         networks: {{web: {{}}, back: {{}}}}\nvolumes: {{web: {{}}, site: {{}}}}\n\
         secrets: {{web: {{content: a}}, key: {{content: a}}, other: {{content: a}}}}\n\
         configs: {{web: {{content: a}}, key: {{content: a}}, site: {{content: a}}, other: {{content: a}}}}\n"
    );
    // Secrets and configs are defined again, since each has exactly one source.
    let base = match fragment.split_once(": {web: ") {
        Some((kind @ ("secrets" | "configs"), _)) => {
            base.replace(&format!("{kind}: {{web: {{content: a}}, "), &format!("{kind}: {{"))
        }
        _ => base,
    };
    let mut files = vec![("compose.yaml", base.as_str()), ("compose2.yaml", merged.as_str())];
    files.extend(FILES);
    let mut host = fixture::InMemoryHost::with(&files);
    host.variables.extend(["KEY", "SITE"].map(|name| (name.to_owned(), name.to_owned())));
    let request =
        LoadRequest { builds: BuildMode::Execute, ..fixture::request(&["compose.yaml", "compose2.yaml"]) };
    let project = match crate::load(&request, &host) {
        Ok(project) => project,
        Err(problems) => return (None, Err(problems.to_string()), Vec::new()),
    };
    let mut stack = project.stack("s", &host).map_err(|problems| problems.to_string());
    let mut warnings: Vec<String> = project.warnings().iter().map(ToString::to_string).collect();
    if let Ok(stack) = &mut stack {
        // Locations are no effect of a key.
        stack.definitions.clear();
        stack.input_files.clear();
        warnings.extend(stack.warnings.iter().map(ToString::to_string));
    }
    (project.name().map(str::to_owned), stack, warnings)
}

/// Checks the support for each key of a table, and records the failures; `to_file` creates a file from the fields of the
/// table and of the one above.
fn check(
    path: &str,
    table: &'static Table,
    to_file: &dyn Fn(&str, Fields) -> String,
    failures: &mut Vec<String>,
) -> usize {
    let mut key_count = table.keys.len();
    for key in table.keys {
        let (own, above) = required_siblings(path, key.name);
        let file = |value: Option<&str>| {
            to_file(
                &fragment(own, if value.is_some() { key.name } else { "" }, value.unwrap_or_default()),
                above,
            )
        };
        if let Err(error) = try_key(key, &file) {
            failures.push(format!("{path}.{}: {error}", key.name));
        }
        let Some(inner) = key.syntax.table() else { continue };
        let below = |fields: &str, siblings: Fields| {
            let mut own = own.to_vec();
            own.retain(|(name, _)| siblings.iter().all(|(sibling, _)| sibling != name));
            own.extend(siblings);
            let value = match key.syntax {
                ValueSyntax::NamedMappings(_) if key.name == "depends_on" => {
                    let dependency = if fields.contains("required") { "missing" } else { "db" };
                    format!("{{{dependency}: {{{fields}}}}}")
                }
                ValueSyntax::NamedMappings(_) => format!("{{web: {{{fields}}}}}"),
                ValueSyntax::MappingList(_) => format!("[{{{fields}}}]"),
                _ => format!("{{{fields}}}"),
            };
            to_file(&fragment(&own, key.name, &value), above)
        };
        let path = if path.is_empty() { key.name.to_owned() } else { format!("{path}.{}", key.name) };
        let path =
            if matches!(key.syntax, ValueSyntax::NamedMappings(_)) { format!("{path}.web") } else { path };
        key_count += check(&path, inner, &below, failures);
    }
    key_count
}

/// Compares a file with a key to a file without it.
fn try_key(key: &Key, file: &dyn Fn(Option<&str>) -> String) -> Result<(), String> {
    let is_reported =
        |text: &str| text.starts_with("compose2.yaml:1:") && text.contains(&format!("`{}`", key.name));
    match key.support {
        KeySupport::Supported(_) if key.sample.is_empty() => match key.syntax.table() {
            Some(_) => Ok(()),
            None => Err("it has no sample".into()),
        },
        KeySupport::Supported(description) => {
            let (with_key, without_key) = (file(Some(key.sample)), file(None));
            let (name, stack, warnings) = read(&with_key);
            let expected_warnings = usize::from(key.name == "volumes_from");
            if stack.is_err() && key.name != "profiles" || warnings.len() != expected_warnings {
                return Err(format!("{with_key}: {stack:?} {warnings:?}"));
            }
            let prefixed = with_key.replacen(
                &format!("{}: {}", key.name, key.sample),
                &format!("x-drover-{}: {}", key.name, key.sample),
                1,
            );
            let services =
                |stack: &Result<Stack, String>| stack.clone().map(|stack| (stack.services, stack.secrets));
            if key.is_extension && (prefixed == with_key || services(&read(&prefixed).1) != services(&stack))
            {
                return Err(format!("{prefixed} differs from {with_key}"));
            }
            let (other_name, other, other_warnings) = read(&without_key);
            let has_effect = (name, stack.ok(), warnings) != (other_name, other.ok(), other_warnings);
            let matches_description = has_effect != description.starts_with("has no effect:");
            if matches_description {
                Ok(())
            } else {
                Err(format!("{with_key} beside {without_key}: has effect: {has_effect}"))
            }
        }
        KeySupport::Ignored(_) => match read(&file(Some("x"))) {
            (_, Ok(_), warnings) if warnings.iter().any(|text| is_reported(text)) => Ok(()),
            (_, stack, warnings) => Err(format!("{stack:?} {warnings:?}")),
        },
        KeySupport::Inapplicable(_) => match read(&file(Some("x"))) {
            (_, Ok(_), warnings) if warnings.is_empty() => Ok(()),
            (_, stack, warnings) => Err(format!("{stack:?} {warnings:?}")),
        },
        KeySupport::Unsupported(_) => match read(&file(Some("x"))).1 {
            Err(error) if is_reported(&error) => Ok(()),
            other => Err(format!("{other:?}")),
        },
    }
}

#[test]
fn every_key_is_handled_as_the_schema_declares() {
    let mut failures = Vec::new();

    let key_count = check("", &FILE, &|fields, _| fields.to_owned(), &mut failures);

    assert!(failures.is_empty(), "{} of {key_count} keys:\n{}", failures.len(), failures.join("\n"));
}

#[test]
fn merged_file_keeps_the_form_of_an_extension() {
    let file = "services: {web: {image: x, x-drover-routes: [a.test], deploy: {max_concurrency: 1}}}";

    let merged = fixture::project(&[("compose.yaml", file)]).unwrap().to_yaml();

    assert!(merged.contains(" x-drover-routes:") && merged.contains(" max_concurrency:"), "{merged}");
}

#[test]
fn documentation_lists_every_key() {
    const MARK: &str = "<!-- What follows is written by the tests of the crate `compose`. -->\n";
    let path = Path::new("../../../docs/reference/compose.md");
    let text = std::fs::read_to_string(path).unwrap();
    let (by_hand, _) = text.split_once(MARK).expect("the mark is there");

    let expected = format!("{by_hand}{MARK}{}", documentation());

    if text != expected {
        std::fs::write(path, expected).unwrap();
        panic!(
            "docs/reference/compose.md did not say what the code does, and has been written anew: look at it, and commit it"
        );
    }
}
