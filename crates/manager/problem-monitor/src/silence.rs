//! Decides which problems are silenced. Pure.

use problem::{Object, ObjectKind, Problem, SilencedProblem};
use store::View;

/// Separates the problems that count from the silenced ones.
pub(crate) fn split(view: &View, open: Vec<Problem>, now: i64) -> (Vec<Problem>, Vec<SilencedProblem>) {
    let silences = view.cluster().map(|cluster| cluster.spec.labels.extensions().silences.as_slice());
    let (mut counted, mut silenced) = (Vec::new(), Vec::new());
    for problem in open {
        let silence = silences.into_iter().flatten().find(|it| it.id == problem.id && now < it.until);
        if problem.can_be_silenced() && (silence.is_some() || is_labeled(view, &problem)) {
            let comment = silence.map(|it| it.comment.clone()).unwrap_or_default();
            silenced.push(SilencedProblem { problem, until: silence.map(|it| it.until), comment });
        } else {
            counted.push(problem);
        }
    }
    (counted, silenced)
}

/// Returns `true` if the labels of all services that own a problem name it. No service silences that of another.
fn is_labeled(view: &View, problem: &Problem) -> bool {
    let owners: Vec<&Object> = match problem.object.kind {
        ObjectKind::Service => vec![&problem.object],
        ObjectKind::Route => problem.related.iter().filter(|it| it.kind == ObjectKind::Service).collect(),
        ObjectKind::Cluster | ObjectKind::Node | ObjectKind::Network | ObjectKind::Volume => Vec::new(),
    };
    !owners.is_empty()
        && owners.iter().all(|owner| {
            let service = owner.id.parse().ok().and_then(|id| view.service(id));
            service.is_some_and(|it| it.spec.labels.extensions().silenced.iter().any(|it| names(it, problem)))
        })
}

fn names(pattern: &str, problem: &Problem) -> bool {
    match pattern.split_once('/') {
        Some((kind, key)) => problem.id == format!("{kind}/{}/{key}", problem.object.id),
        None => problem.kind == pattern,
    }
}
