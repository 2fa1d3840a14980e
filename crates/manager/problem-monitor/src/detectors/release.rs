//! Stacks that a failed or cancelled release has left with two versions.

use model::{
    Release, ReleaseState, ReleasedAction, ReleasedService, RevisionAction, RevisionState, Timestamp,
};
use problem::node_report::Reports;
use problem::{Detected, Object, Remedy, Severity, name_some};
use store::View;

pub(crate) fn problems(view: &View, _: &Reports, _: Timestamp) -> Vec<Detected> {
    let latest = |stack: &str| view.releases_of_stack(stack).rfind(|release| release.number.is_some());
    view.stacks_with_releases().filter_map(latest).filter_map(|release| incomplete(view, release)).collect()
}

fn incomplete(view: &View, release: &Release) -> Option<Detected> {
    if !matches!(release.state, ReleaseState::Failed | ReleaseState::Cancelled) {
        return None;
    }
    let is_deployed = |it: &&ReleasedService| {
        let latest = view.latest_revision(it.revision.service).filter(|latest| latest.id == it.revision);
        it.action.writes_spec()
            && latest.is_some_and(|it| it.state == RevisionState::Succeeded && !it.spec.mode.is_job())
    };
    let is_left_behind = |it: &&ReleasedService| {
        it.action == ReleasedAction::Update
            && view.latest_revision(it.revision.service).is_some_and(|latest| {
                match latest.id == it.revision {
                    true => latest.state.is_failure(),
                    false => latest.action == RevisionAction::AutomaticRollback,
                }
            })
    };
    let deployed: Vec<_> = release.services.iter().filter(is_deployed).map(|it| it.name.as_str()).collect();
    let others: Vec<_> = release.services.iter().filter(is_left_behind).collect();
    let service = view.service(others.first()?.revision.service).filter(|_| !deployed.is_empty())?;
    let cause = format!(
        "revision {} of stack {} is deployed to {}, but not to {}",
        release.number?,
        release.stack,
        name_some(deployed),
        name_some(others.iter().map(|it| it.name.as_str()))
    );
    let remedy =
        Remedy::new("deploy a correction, or roll the stack back", "a rollback does not undo migrations")
            .command(["drover", "stack", "rollback", release.stack.as_str()]);
    let evidence = release.failure.iter().map(|it| format!("{}: {}", it.service, it.reason));
    let detected =
        Detected::new("release-incomplete", Severity::Warning, Object::service(service), cause, remedy);
    Some(detected.since(release.meta.updated_at).evidence(evidence))
}
