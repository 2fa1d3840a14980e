//! The output of request checks.

use client::Context;
use engine_json::{Revision, Service};

/// Returns the line that reports the verdict of the latest update of a service, if it has one.
pub(crate) fn line(service: &Service) -> Option<String> {
    let verdict = service.verdict.as_ref().filter(|verdict| !verdict.is_pending())?;
    let name = &service.spec.name;
    let may_have_wrong_probes =
        service.spec.labels.contains_key(label::UPDATE_PROBES.name) && verdict.previous_errors > 0;
    let hint = if may_have_wrong_probes { "; the probes need a status below 400" } else { "" };
    Some(match verdict.failing {
        true => format!("WARNING: request check of {name}: {verdict}{hint}; see `drover service why {name}`"),
        false => format!("request check of {name}: {verdict}"),
    })
}

/// Prints the verdict of a service, unless that cannot be read.
pub(super) async fn print(context: &mut Context, name: &str) {
    if let Ok(service) = super::fetch(context, name).await
        && let Some(line) = line(&service)
    {
        context.console.write_error_line(&line);
    }
}

/// Returns the columns of a history. The last one has the verdicts, and is left out if there are none.
pub(crate) fn columns<'a, T>(all: &'a [T], revisions: &[Revision]) -> &'a [T] {
    if revisions.iter().any(|revision| revision.verdict.is_some()) { all } else { &all[..all.len() - 1] }
}
