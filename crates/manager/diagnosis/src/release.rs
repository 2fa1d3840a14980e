//! Releases that wait for a job, and stacks that a failed or cancelled release has left with two versions.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Release, ReleaseState, RevisionAction, RevisionState, StepAction, StepResult};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

/// The time in which most migrations end.
const JOB_DELAY: Duration = Duration::from_secs(60);

/// Returns one problem for each job that holds up releases.
pub(crate) fn blocked(view: &View) -> Vec<Detected> {
    let mut by_job = BTreeMap::new();
    for release in view.unfinished_releases() {
        let Some(job) = control::blocking_job(view, release) else { continue };
        let cause = format!("it still runs, and a release of stack {} waits for it", release.stack);
        let text = "if it hangs, deploy with --stop-jobs, or give up with `stack cancel --stop-jobs`; during a rollback, remove it";
        let remedy = Remedy::new(text, "a stopped migration may be half applied");
        let detected =
            Detected::new(Kind::ReleaseBlocked, Severity::Warning, Object::service(job), cause, remedy);
        by_job.insert(job.id, detected.delay(JOB_DELAY));
    }
    by_job.into_values().collect()
}

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let latest = |stack: &str| view.releases_of_stack(stack).rfind(|release| release.number.is_some());
    view.stacks_with_releases().filter_map(latest).filter_map(|release| incomplete(view, release)).collect()
}

fn incomplete(view: &View, release: &Release) -> Option<Detected> {
    if !matches!(release.state, ReleaseState::Failed | ReleaseState::Cancelled) {
        return None;
    }
    let is_deployed = |it: &&StepResult| {
        let latest = view.latest_revision(it.revision.service).filter(|latest| latest.id == it.revision);
        it.action.writes_spec()
            && latest.is_some_and(|it| it.state == RevisionState::Succeeded && !it.spec.mode.is_job())
    };
    let is_left_behind = |it: &&StepResult| {
        it.action == StepAction::Update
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
    let text = format!(
        "deploy a correction; `drover stack history {}` shows what the release has changed",
        release.stack
    );
    let remedy = Remedy::new(text, "a rollback does not undo migrations");
    let evidence = release.failure.iter().map(|it| format!("{}: {}", it.service, it.reason));
    let detected =
        Detected::new(Kind::ReleaseIncomplete, Severity::Warning, Object::service(service), cause, remedy);
    Some(detected.since(release.meta.updated_at).evidence(evidence))
}

#[cfg(test)]
mod tests {
    use model::{Meta, ReleaseFailureAction, ReleaseId, ReleaseKind, Revision, RevisionId};
    use store::Change;
    use testkit::notation;

    use super::*;

    fn add_update(view: &mut View, name: &str, state: RevisionState) -> StepResult {
        let service = notation::service(&format!("{name} stack=shop"));
        let id = RevisionId { service: service.id, number: 2 };
        let revision = Revision {
            id,
            meta: Meta::default(),
            stack_number: 2,
            at: notation::NOW,
            user: String::new(),
            deployment: String::new(),
            action: RevisionAction::Update,
            restored_stack_number: None,
            state,
            spec: service.spec.clone(),
            registry_auth: None,
            served_ports: Default::default(),
        };
        view.apply_unchecked(&Change::Put(revision.into()));
        view.apply_unchecked(&Change::Put(service.into()));
        StepResult { name: name.into(), action: StepAction::Update, revision: id }
    }

    fn add_release(view: &mut View, number: u32, state: ReleaseState, services: Vec<StepResult>) {
        let release = Release {
            id: ReleaseId::from_bits(number.into()),
            meta: Meta::default(),
            stack: "shop".into(),
            sequence: number.into(),
            user: String::new(),
            principal: None,
            message: String::new(),
            commit: String::new(),
            kind: ReleaseKind::Deploy,
            failure_action: ReleaseFailureAction::Pause,
            is_default_action: false,
            skips_request_check: false,
            takeovers: Default::default(),
            edits: Default::default(),
            accepted_risks: Default::default(),
            state,
            failure: None,
            number: Some(number),
            rollback: None,
            steps: Vec::new(),
            services,
        };
        view.apply_unchecked(&Change::Put(release.into()));
    }

    #[test]
    fn running_migration_is_one_problem_while_releases_wait() {
        for (state, count) in
            [(ReleaseState::Running, 1), (ReleaseState::Queued, 1), (ReleaseState::Cancelled, 0)]
        {
            let mut view = notation::parse(
                "node a | migrate job stack=shop : 0→a running | web stack=shop after=migrate:service_completed_successfully",
            );
            add_release(&mut view, 2, state, Vec::new());
            add_release(&mut view, 3, state, Vec::new());

            let found = blocked(&view);

            assert_eq!(found.len(), count, "{state:?}");
            assert!(found.iter().all(|it| it.problem.remedy.text.contains("stack cancel --stop-jobs")));
        }
    }

    #[test]
    fn stack_with_two_versions_is_a_problem_until_the_next_release() {
        let problem = ("release-incomplete", "revision 2 of stack shop is deployed to db, but not to web");
        for (state, db, expected) in [
            (ReleaseState::Failed, RevisionState::Succeeded, Some(problem)),
            (ReleaseState::Cancelled, RevisionState::Succeeded, Some(problem)),
            (ReleaseState::Running, RevisionState::Succeeded, None),
            (ReleaseState::Failed, RevisionState::Cancelled, None),
        ] {
            let mut view = View::default();
            let services =
                vec![add_update(&mut view, "db", db), add_update(&mut view, "web", RevisionState::Cancelled)];
            add_release(&mut view, 2, state, services);

            let found = problems(&view);

            assert_eq!(
                found.first().map(|it| (&*it.problem.kind, &*it.problem.cause)),
                expected,
                "{state:?}"
            );
            add_release(&mut view, 3, ReleaseState::Succeeded, Vec::new());
            assert!(problems(&view).is_empty());
        }
    }

    #[test]
    fn automatic_rollback_of_a_stack_is_a_problem_until_the_next_release() {
        let mut view = notation::parse("web stack=shop");
        add_release(&mut view, 2, ReleaseState::Failed, Vec::new());
        let mut release = Release::clone(view.releases_of_stack("shop").next().unwrap());
        release.failure =
            Some(model::ReleaseFailure { service: "new".into(), reason: "exit".into(), task: None });
        release.rollback = Some(ReleaseId::from_bits(3));
        view.apply_unchecked(&Change::Put(release.into()));

        assert!(crate::rollback::problems(&view)[0].problem.cause.starts_with("revision 2 of stack shop"));
        add_release(&mut view, 4, ReleaseState::Running, Vec::new());
        assert!(crate::rollback::problems(&view).is_empty());
    }
}
