//! The order of steps, which is found by trying all of them on a copy of the state.

use std::collections::{BTreeMap, BTreeSet};

use model::{Release, ReleaseKind, ReleaseStep, ServiceSpec};
use store::View;

use crate::queue::{dependencies, is_unscheduled_job, removed_running_job};
use crate::{Error, Transaction, Validator, order_by_dry_run, replacement, step};

impl<V: Validator> Transaction<V> {
    /// Returns the steps in an order in which each is accepted.
    pub(crate) fn ordered_steps(&mut self, release: &Release) -> Result<Vec<ReleaseStep>, Error<V::Error>> {
        self.created = step::created_services(&self.view, release);
        let mut steps: Vec<&ReleaseStep> = release.steps.iter().collect();
        if release.kind != ReleaseKind::Deploy {
            // The other steps must not wait for the end of a job.
            steps.sort_by_key(|step| removed_running_job(&self.view, &release.stack, step).is_some());
            return self.try_phases(release, &[&steps[..]]);
        }
        let (puts, removals): (Vec<_>, Vec<_>) = steps.into_iter().partition(|step| step.spec().is_some());
        let (last, removals): (Vec<_>, Vec<_>) =
            removals.into_iter().partition(|step| replacement::is_removed_last(&self.view, release, step));
        // They are tried first, since their successors may have their routes and ports.
        let mut trial = self.clone();
        let last = self.try_phase(&mut trial.view, release, last)?;
        let mut ordered = match trial.with_migrations_first(release, &puts, &removals) {
            Some(ordered) => ordered,
            None => trial.try_phases(release, &[&removals[..], &puts[..]])?,
        };
        ordered.extend(last);
        Ok(ordered)
    }

    /// Returns an order in which services are removed only after the migrations, for which their successors may wait.
    /// There is none if a dependency of a migration takes over a volume, port or route.
    fn with_migrations_first(
        &self,
        release: &Release,
        puts: &[&ReleaseStep],
        removals: &[&ReleaseStep],
    ) -> Option<Vec<ReleaseStep>> {
        let present = |step: &ReleaseStep| step::current(&self.view, &release.stack, step).map(|it| &it.spec);
        let (jobs, services): (Vec<&ReleaseStep>, Vec<_>) =
            removals.iter().copied().partition(|step| present(step).is_none_or(is_unscheduled_job));
        let names = migrations_with_dependencies(puts);
        let (first, others): (Vec<&ReleaseStep>, Vec<_>) =
            puts.iter().copied().partition(|step| names.contains(step.name.as_str()));
        let released: BTreeSet<&str> =
            services.iter().filter_map(|step| present(step)).flat_map(volumes).collect();
        let takes_volume = |step: &&ReleaseStep| {
            let own = present(step).map(volumes).unwrap_or_default();
            let wanted =
                step.spec().filter(|spec| !is_unscheduled_job(spec)).map(volumes).unwrap_or_default();
            wanted.difference(&own).any(|name| released.contains(name))
        };
        if !services.first()?.awaits_migrations || first.is_empty() || first.iter().any(takes_volume) {
            return None;
        }
        let mut ordered =
            self.try_phases(release, &[&jobs[..], &first[..], &services[..], &others[..]]).ok()?;
        ordered[jobs.len() + first.len()].awaits_migrations = true;
        Some(ordered)
    }

    fn try_phases(
        &self,
        release: &Release,
        phases: &[&[&ReleaseStep]],
    ) -> Result<Vec<ReleaseStep>, Error<V::Error>> {
        let (mut view, mut ordered) = (self.view.clone(), Vec::new());
        for steps in phases {
            ordered.extend(self.try_phase(&mut view, release, steps.to_vec())?);
        }
        Ok(ordered)
    }

    fn try_phase(
        &self,
        view: &mut View,
        release: &Release,
        remaining: Vec<&ReleaseStep>,
    ) -> Result<Vec<ReleaseStep>, Error<V::Error>> {
        // Rollbacks do not wait, and first starts also wait for services that do not exist yet.
        let has_updates = release.kind == ReleaseKind::Deploy
            && remaining.iter().any(|step| {
                step::current(view, &release.stack, step).is_some() && step::is_change(view, release, step)
            });
        let order = order_by_dry_run(
            remaining,
            |step| if has_updates { step.spec() } else { None },
            |step| self.try_step(view, release, step),
        );
        let ordered = order.into_result()?;
        Ok(ordered.into_iter().map(|step| ReleaseStep { awaits_migrations: false, ..step.clone() }).collect())
    }
}

/// Returns the names of the jobs on which services depend, and of the services on which these jobs depend.
fn migrations_with_dependencies<'a>(steps: &[&'a ReleaseStep]) -> BTreeSet<&'a str> {
    let specs: BTreeMap<&str, &ServiceSpec> =
        steps.iter().copied().filter_map(ReleaseStep::spec).map(|spec| (spec.name.as_str(), spec)).collect();
    let awaited = specs.values().copied().flat_map(dependencies);
    let mut queue: Vec<&str> =
        awaited.filter(|name| specs.get(name).copied().is_some_and(is_unscheduled_job)).collect();
    let mut found = BTreeSet::new();
    while let Some(name) = queue.pop() {
        if found.insert(name) {
            queue.extend(specs.get(name).copied().into_iter().flat_map(dependencies));
        }
    }
    found
}

fn volumes(spec: &ServiceSpec) -> BTreeSet<&str> {
    let named = spec.task.container.mounts.iter().filter(|mount| mount.named_volume().is_some());
    named.map(|mount| mount.source.as_str()).collect()
}
