//! Decides which problems are silenced. Pure.

use problem::{Object, ObjectKind, Problem, Severity, SilencedProblem};
use store::View;

/// Separates the problems that count from the silenced ones.
pub(crate) fn split(view: &View, open: Vec<Problem>, now: i64) -> (Vec<Problem>, Vec<SilencedProblem>) {
    let silences = view.cluster().map(|cluster| cluster.spec.labels.extensions().silences.as_slice());
    let (mut counted, mut silenced) = (Vec::new(), Vec::new());
    for problem in open {
        let silence = silences.into_iter().flatten().find(|it| it.id == problem.id && now < it.until);
        let silence = silence.filter(|it| it.covers_critical || problem.severity == Severity::Warning);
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
    let (pattern, covers_critical) = model::Silence::split_severity(pattern);
    if problem.severity == Severity::Critical && !covers_critical {
        return false;
    }
    match pattern.split_once('/') {
        Some((kind, key)) => problem.id == format!("{kind}/{}/{key}", problem.object.id),
        None => problem.kind == pattern,
    }
}

#[cfg(test)]
mod tests {
    use problem::{Detected, Kind, Remedy};
    use testkit::notation;

    use super::*;

    #[test]
    fn shared_route_is_silenced_only_by_the_labels_of_all_its_services() {
        let view = notation::parse("a drover.silence=route-conflict | b drover.silence=route-conflict | c");
        for (owners, expected) in [("a", 1), ("a b", 1), ("a c", 0), ("c a", 0), ("", 0)] {
            let route = Object { kind: ObjectKind::Route, ..Object::default() };
            let services =
                owners.split_whitespace().map(|it| Object::service(view.service_by_name(it).unwrap()));
            let found = Detected::new(Kind::RouteConflict, Severity::Warning, route, "", Remedy::default());

            let (_, silenced) = split(&view, vec![found.related(services).problem], 0);

            assert_eq!(silenced.len(), expected, "{owners}");
        }
    }

    #[test]
    fn unreported_node_is_never_silenced() {
        for (kind, expected) in [(Kind::NodeUnreported, 0), (Kind::NodeDown, 1)] {
            let node = Object::node(&notation::node("a"));
            let problem = Detected::new(kind, Severity::Warning, node, "", Remedy::default()).problem;
            let mut draft = store::Draft::new(notation::parse(""));
            let mut cluster = model::Cluster::clone(draft.view().cluster().unwrap());
            let entry = format!("1970-01-01T00:00:01Z:critical {}", problem.id);
            cluster.spec.labels.insert(label::SILENCES.name.into(), entry);
            draft.put(cluster);

            assert_eq!(split(draft.view(), vec![problem], 0).1.len(), expected, "{kind:?}");
        }
    }

    #[test]
    fn critical_problem_needs_a_silence_that_says_so() {
        for (timed, labeled, expected) in [("", "", 0), (":critical", "", 1), ("", ":critical", 1)] {
            let mut draft = store::Draft::new(notation::parse(""));
            let mut cluster = model::Cluster::clone(draft.view().cluster().unwrap());
            let mut web = notation::service("web x1");
            let found = Detected::new(
                Kind::CrashLoop,
                Severity::Critical,
                Object::service(&web),
                "",
                Remedy::default(),
            );
            let entry = format!("1970-01-01T00:00:01Z{timed} {}", found.problem.id);
            cluster.spec.labels.insert(label::SILENCES.name.into(), entry);
            web.spec.labels.insert(label::SILENCE.name.into(), format!("crash-loop{labeled}"));
            draft.put(cluster);
            draft.put(web);

            assert_eq!(split(draft.view(), vec![found.problem], 0).1.len(), expected);
        }
    }

    #[test]
    fn silence_covers_only_what_it_names_until_it_expires() {
        let mut draft = store::Draft::new(notation::parse(""));
        let mut cluster = model::Cluster::clone(draft.view().cluster().unwrap());
        let silences = "1970-01-01T00:00:01Z disk-low/cluster/a,1970-01-01T00:00:01Z quorum-lost/cluster/a";
        cluster.spec.labels.insert(label::SILENCES.name.into(), silences.into());
        let mut service = notation::service("web x1");
        service.spec.labels.insert(label::SILENCE.name.into(), "name-unresolved/a,crash-loop".into());
        let (web, all) = (Object::service(&service), Object::cluster());
        let other = Object::service(&notation::service("db x1"));
        draft.put(cluster);
        draft.put(service);

        for (kind, object, key, now, expected) in [
            (Kind::DiskLow, &all, "a", 999, 1),
            (Kind::DiskLow, &all, "a", 1000, 0),
            (Kind::DiskLow, &all, "b", 0, 0),
            (Kind::QuorumLost, &all, "a", 0, 0),
            (Kind::NameUnresolved, &web, "a", 0, 1),
            (Kind::NameUnresolved, &web, "b", 0, 0),
            (Kind::CrashLoop, &web, "b", 0, 1),
            (Kind::CrashLoop, &other, "b", 0, 0),
            (Kind::CrashLoop, &all, "b", 0, 0),
        ] {
            let detected = Detected::new(kind, Severity::Warning, object.clone(), "", Remedy::default());
            let problem = detected.key(key).related([web.clone()]).problem;

            let (counted, silenced) = split(draft.view(), vec![problem], now);

            assert_eq!(
                (counted.len(), silenced.len()),
                (1 - expected, expected),
                "{kind:?} {object} {key} {now}"
            );
        }
    }
}
