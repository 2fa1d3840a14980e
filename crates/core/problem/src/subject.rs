//! The subjects of problems, by which commands select and order them.

use crate::{Kind, ObjectKind, Problem};

/// Returns problems with the most important first, and each cause before the symptoms of its objects.
pub fn causes_first(problems: &[Problem]) -> Vec<&Problem> {
    let rank = |problem: &Problem| {
        let is_symptom = |other: &&Problem| {
            other.distance_from_cause() > problem.distance_from_cause()
                && problem.concerns(other.object.kind, &other.object.id)
        };
        let symptoms = problems.iter().filter(is_symptom).filter(|_| !problem.is_advisory());
        let severity = symptoms.map(|symptom| symptom.severity).fold(problem.severity, Ord::min);
        (problem.is_advisory(), severity, problem.distance_from_cause())
    };
    let mut sorted = Vec::from_iter(problems);
    sorted.sort_by_cached_key(|problem| rank(problem));
    sorted
}

impl Problem {
    /// Returns `true` if it is about networks, firewalls or names.
    pub fn is_about_networks(&self) -> bool {
        self.objects().any(|object| object.kind == ObjectKind::Network)
            || matches!(self.kind.as_str(), "firewall-drop" | "name-unresolved" | "port-unavailable")
    }

    /// Returns `true` if it is about routes, their certificates or ports.
    pub fn is_about_routes(&self) -> bool {
        self.object.kind == ObjectKind::Route
            || self.kind.starts_with("route-")
            || (self.object.kind == ObjectKind::Cluster && self.kind == "port-unavailable")
    }

    /// Returns the number of steps by which it usually follows its cause: replicas fail first, and then their clients.
    fn distance_from_cause(&self) -> u8 {
        use Kind::*;
        match Kind::parse(&self.kind) {
            Some(CrashLoop | Unhealthy | JobFailed | UpdatePaused | RolledBack) => 1,
            Some(
                RequestsFailing | RequestsSlow | DependencyBlocked | ReleaseIncomplete | RouteWithoutBackend,
            ) => 2,
            Some(_) | None => 0,
        }
    }

    /// Returns `true` if it keeps requests from tasks that run.
    pub fn blocks_requests(&self) -> bool {
        matches!(
            self.kind.as_str(),
            "data-path-blocked" | "firewall-drop" | "mtu-too-large" | "not-listening"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Severity::{Critical, Warning};
    use crate::{Detected, Object, Remedy};

    #[test]
    fn cause_precedes_its_symptoms_even_if_it_is_a_warning() {
        let problems = [
            (Kind::RequestsFailing, Critical, "api"),
            (Kind::CrashLoop, Critical, "web"),
            (Kind::Risk, Warning, "web"),
            (Kind::CpuLimitReached, Warning, "worker"),
            (Kind::NameUnresolved, Warning, "web"),
        ]
        .map(|(kind, severity, name)| {
            let object = Object::new(ObjectKind::Service, name, name);
            Detected::new(kind, severity, object, "", Remedy::default()).problem
        });

        let kinds = Vec::from_iter(causes_first(&problems).iter().map(|problem| &*problem.kind));

        assert_eq!(kinds, ["name-unresolved", "crash-loop", "requests-failing", "cpu-limit-reached", "risk"]);
    }
}
