//! Compares the catalogue with the labels of earlier format versions, and with its page in the manual.

use std::collections::BTreeSet;
use std::path::Path;

use format_version::FormatVersion;
use label::{CATALOGUE, Change, Group, Label, Object, Type};

const MARKER: &str = "<!-- The rest is generated from crates/core/label/src/catalogue.rs by `UPDATE_GOLDEN=1 cargo test -p label`. -->\n";

#[test]
fn new_labels_and_route_options_have_an_unreleased_format_version() {
    let released = include_str!("released.txt").lines().filter(|line| !line.starts_with('#'));
    let released = released.filter(|line| !line.split(' ').any(label::is_removed));
    let released: BTreeSet<String> = released.map(str::to_owned).collect();

    let earlier = CATALOGUE.iter().filter(|label| label.since <= FormatVersion::RELEASED);
    let earlier = earlier.map(|label| match label.value {
        Type::Choice(words) => format!("{} {} {}", label.since, label.name, words.join(" ")),
        _ => format!("{} {}", label.since, label.name),
    });

    let differences = &released ^ &earlier.collect();
    assert!(differences.is_empty(), "a new label needs an unreleased format version: {differences:?}");
}

#[test]
fn each_name_leads_to_its_entry() {
    for label in CATALOGUE {
        assert_eq!(label::find(&label.for_port(80)), Some(label));
    }
}

#[test]
fn reference_page_is_up_to_date() {
    // Read at run time, because clones that share a target directory share this program.
    let path =
        Path::new(&std::env::var_os("CARGO_MANIFEST_DIR").unwrap()).join("../../../docs/reference/labels.md");
    let page = std::fs::read_to_string(&path).unwrap();
    let (introduction, tables) = page.split_once(MARKER).unwrap();

    let mut seen = BTreeSet::new();
    let headings = CATALOGUE.iter().map(heading).filter(|heading| seen.insert(*heading));
    let expected: String = headings.map(section).collect();

    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(path, format!("{introduction}{MARKER}{expected}")).unwrap();
    } else {
        assert!(tables == expected, "run `UPDATE_GOLDEN=1 cargo test -p label`");
    }
}

fn heading(label: &Label) -> &'static str {
    match label.object {
        _ if label.change == Change::SetByDrover => "Labels that Drover sets",
        Object::Service if Group::of(label.name) == Some(Group::Port) => "Services: published ports",
        Object::Service if label::split_route(label.name).is_some() => "Services: routes",
        Object::Service => "Services",
        Object::Container => "Containers of services",
        Object::Cluster => "Cluster",
        Object::Node => "Nodes",
        Object::Volume => "Volumes",
        other => panic!("the page has no section for {other:?}"),
    }
}

fn section(title: &str) -> String {
    let header = "| Label, with an example | Type | Meaning | Flag | Compose key | A change | Format |";
    let rows: String = CATALOGUE.iter().filter(|label| heading(label) == title).map(row).collect();
    format!("\n## {title}\n\n{header}\n|{}\n{rows}", "---|".repeat(7))
}

fn row(label: &Label) -> String {
    let Label { name, object: _, value, since, change, flag, compose_key, example, summary } = label;
    let value = match value {
        Type::Boolean => "boolean".to_owned(),
        Type::Duration => "duration".to_owned(),
        Type::Size => "size".to_owned(),
        Type::Choice(words) => format!("`{}`", words.join("` or `")),
        Type::BooleanOrDuration | Type::Text(_) | Type::Port | Type::List(_) | Type::Credential(_) => {
            value.describe()
        }
    };
    let change = match change {
        Change::Immediate | Change::UpdatesTasks => "keeps tasks",
        Change::ReplacesTasks => "replaces tasks",
        Change::SetByDrover => "–",
    };
    let [flag, key] = [flag.map(str::to_owned), compose_key.map(with_extension_prefix)]
        .map(|text| text.map_or("–".to_owned(), |text| format!("`{text}`")));
    format!("| `{name}={example}` | {value} | {summary} | {flag} | {key} | {change} | {since} |\n")
}

/// Returns the form of a key that `docker compose` accepts.
fn with_extension_prefix(key: &str) -> String {
    let mut parents = ["deploy.update_config.", "deploy."].into_iter();
    match parents.find_map(|parent| Some((parent, key.strip_prefix(parent)?))) {
        Some((parent, rest)) => format!("{parent}x-drover-{rest}"),
        None => key.replace("routes.", "x-drover-routes."),
    }
}
