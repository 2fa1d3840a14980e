//! Updates that wait for other services.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use client::Context;
use engine_json::Service;

use super::failure::Failures;
use super::{check_update_failure, last_output, poll};

/// Returns the managers' description of what the update of a service waits for.
pub(crate) fn wait_reason(service: &Service) -> Option<&str> {
    service.pending_update.as_ref().and(service.update_status.as_ref()).map(|status| status.message.as_str())
}

/// Fails with the last output of a dependency that keeps one of these services from being updated. The caller checks
/// the tasks of the services themselves.
pub(crate) async fn check(
    context: &mut Context,
    services: &[Service],
    failures: &mut Failures,
) -> Result<()> {
    let mut checked: BTreeSet<&String> = services.iter().map(|service| &service.spec.name).collect();
    for service in services {
        let Some(pending) = &service.pending_update else { continue };
        if let Some(name) = pending.failed.first()
            && let Ok(dependency) = poll::service(context, name).await
        {
            last_output::print_cause(context, &dependency).await;
        }
        check_update_failure(service).or_else(|error| bail!("{error}{}", consequences(services)))?;
        // Managers wait as long as a dependency is retried, which may be forever.
        for name in pending.waits_for.iter().filter(|name| checked.insert(name)) {
            // It may have been removed, or be hidden from this user.
            let Ok(dependency) = poll::service(context, name).await else { continue };
            let tasks = poll::current_tasks(context, poll::service_filter(&dependency)).await?;
            if let Some(failure) = failures.record(&dependency, &tasks) {
                last_output::print(context, name, failure.task).await;
                bail!("{}{}", failure.describe(&dependency), consequences(services));
            }
        }
    }
    Ok(())
}

/// Returns further lines for an error message: one for each service whose update has not started.
pub(crate) fn consequences(services: &[Service]) -> String {
    let pending = services.iter().filter(|service| service.pending_update.is_some());
    pending.flat_map(|service| ["\n", service.spec.name.as_str(), " keeps its previous version"]).collect()
}
