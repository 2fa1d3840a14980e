//! The parts that the commands `history` and `rollback` of services and stacks share.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, percent_encode};
use engine_json::{Mount, Revision, ServiceSpec};
use format::{Listing, escape};
use image_reference::ProjectArchive;
use serde_json::{Value, json};

use engine_json::{Difference, diff_json};

use crate::difference::field_lines;

const CHANGES_CHARACTERS_MAX: usize = 60;

/// Flags of the commands `history`.
#[derive(Debug, Args)]
pub(crate) struct HistoryOptions {
    /// Show the images and differences of one revision
    #[arg(long, value_name = "NUMBER", conflicts_with = "format")]
    pub revision: Option<u32>,
    /// Format each revision with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Do not truncate the output
    #[arg(long)]
    pub no_trunc: bool,
}

impl HistoryOptions {
    /// Returns the fields that the rows of services and stacks have in common.
    pub(crate) fn row(&self, context: &Context, number: u32, revision: &Revision, changes: &[&str]) -> Value {
        let changes = changes.join(", ");
        json!({
            "Revision": number.to_string(),
            "CreatedAt": revision.created_at,
            "CreatedSince": format!("{} ago", format::duration::human(context.console.now().since(revision.created_at))),
            "User": revision.user,
            "Action": revision.action,
            "Outcome": revision.outcome,
            "Changes": if self.no_trunc { changes } else { format::ellipsize(&changes, CHANGES_CHARACTERS_MAX) },
        })
    }

    /// Prints all rows, or that of `--revision`.
    pub(crate) fn print(&self, context: &mut Context, mut listing: Listing) -> Result<()> {
        if let Some(number) = self.revision.map(|number| number.to_string()) {
            listing.rows.retain(|row| row["Revision"] == number);
            if listing.rows.is_empty() {
                bail!("there is no revision {number}: list the revisions without --revision");
            }
        }
        Ok(context.console.write(&listing.render(self.format.as_deref())?)?)
    }
}

/// A service or stack, by its name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Subject<'a> {
    Service(&'a str),
    Stack(&'a str),
}

impl<'a> Subject<'a> {
    pub(crate) fn kind_and_name(self) -> (&'static str, &'a str) {
        match self {
            Self::Service(name) => ("service", name),
            Self::Stack(name) => ("stack", name),
        }
    }

    pub(crate) fn route(self, resource: &str) -> Route {
        let (kind, name) = self.kind_and_name();
        Route::new(format!("/drover/{kind}s/{}/{resource}", percent_encode(name)))
    }

    /// Returns the revisions of the service, or of all services of the stack, oldest first.
    pub(crate) async fn revisions(self, context: &Context) -> Result<Vec<Revision>, client::Error> {
        context.engine.get(self.route("revisions")).await
    }
}

/// Returns the revisions of a stack; none if the cluster records none.
pub(crate) async fn recorded(context: &Context, stack: &str) -> Result<Vec<Revision>, client::Error> {
    match Subject::Stack(stack).revisions(context).await {
        // dockerd does not have the route.
        Err(client::Error::ErrorResponse { status, .. }) if status.is_client_error() => Ok(Vec::new()),
        result => result,
    }
}

/// Pairs each revision with the spec that its service had before, if that one is kept.
pub(crate) fn with_predecessors(revisions: &[Revision]) -> Vec<(Option<&ServiceSpec>, &Revision)> {
    let mut latest = BTreeMap::new();
    revisions.iter().map(|revision| (latest.insert(&revision.service_id, &revision.spec), revision)).collect()
}

/// Returns the differences between two revisions, which include neither scaling nor restarts.
pub(crate) fn differences(before: Option<&ServiceSpec>, after: &ServiceSpec) -> Vec<Difference> {
    let mut differences = Vec::new();
    diff_json(String::new(), &comparable(before.unwrap_or(after)), &comparable(after), &mut differences);
    differences.retain(|it| {
        !matches!(
            it.field.as_str(),
            "Mode.Replicated.Replicas" | "Mode.ReplicatedJob.TotalCompletions" | "TaskTemplate.ForceUpdate"
        )
    });
    differences
}

/// Returns a spec as JSON in which each secret and config starts with what tells it from others, since long values
/// are truncated.
fn comparable(spec: &ServiceSpec) -> Value {
    let mut value = json!(spec);
    for (list, name) in [("Secrets", "SecretName"), ("Configs", "ConfigName")] {
        for reference in value["TaskTemplate"]["ContainerSpec"][list].as_array_mut().into_iter().flatten() {
            *reference = json!([reference[name], reference["File"]]);
        }
    }
    value
}

fn mounts(spec: &ServiceSpec) -> impl Iterator<Item = &Mount> {
    spec.task_template.container_spec.iter().flat_map(|container| &container.mounts)
}

/// Returns the short digest of the files of the project that a mount shows or delivers.
fn project_version(mount: &Mount) -> Option<String> {
    let converted = model::Mount::try_from(mount.clone()).ok()?;
    let archive = converted.initial_archive().unwrap_or(&mount.source);
    ProjectArchive::parse(archive)?;
    Some(archive.split_once("@sha256:")?.1.chars().take(format::SHORT_ID_LENGTH).collect())
}

/// Describes the image of a spec, and its differences.
pub(crate) fn details(before: Option<&ServiceSpec>, after: &ServiceSpec) -> Vec<String> {
    let mut lines = vec![format!("image {}", after.image())];
    lines.extend(differences(before, after).iter().flat_map(field_lines));
    for mount in mounts(after) {
        let earlier = before.into_iter().flat_map(mounts).find(|it| it.target == mount.target);
        if let Some((old, new)) = earlier.and_then(project_version).zip(project_version(mount))
            && old != new
        {
            lines.push(format!("project files in {}: {old} → {new}", mount.target));
        }
    }
    lines
}

pub(crate) fn print_indented(context: &mut Context, lines: impl IntoIterator<Item = String>) -> Result<()> {
    for line in lines {
        context.console.write_line(&format!("         {}", escape::line(&line)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_project_files_take_one_line_without_json() {
        let [before, after] = ["a", "b"].map(|digit| {
            let labels = json!({(label::PROJECT_SOURCE.name): format!("project.invalid/shop@sha256:{}", digit.repeat(64))});
            let mount = json!({"Type": "volume", "Source": "shop_conf", "Target": "/conf", "VolumeOptions": {"Labels": labels}});
            serde_json::from_value(json!({"TaskTemplate": {"ContainerSpec": {"Mounts": [mount]}}})).unwrap()
        });

        let lines = details(Some(&before), &after);

        assert_eq!(lines[1..], ["project files in /conf: aaaaaaaaaaaa → bbbbbbbbbbbb"]);
    }
}
