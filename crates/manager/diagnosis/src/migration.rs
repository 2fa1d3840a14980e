//! Migrations that a restore has undone.

use std::collections::BTreeMap;

use model::{Service, VolumeBinding, describe_binding};
use problem::{Detected, Kind, Object, Remedy, Severity};
use store::View;

/// A job, and restored data that lacks its result.
pub(crate) struct UndoneMigration<'a> {
    job: &'a Service,
    binding: &'a VolumeBinding,
}

impl<'a> UndoneMigration<'a> {
    fn all(view: &'a View) -> impl Iterator<Item = Self> {
        view.volume_bindings().flat_map(move |binding| {
            view.undone_migrations(binding).into_iter().map(move |job| Self { job, binding })
        })
    }

    /// Returns one in the stack of a service, whose failures it explains better than a release does.
    pub fn in_stack_of(view: &'a View, service: &Service) -> Option<Self> {
        Self::all(view).find(|it| it.job.spec.stack() == service.spec.stack())
    }

    /// Describes the restore, as a phrase after "since".
    pub fn change(&self) -> String {
        let (data, job) = (describe_binding(&self.binding.name), &self.job.spec.name);
        format!("the restore of {data} from before the migration {job}")
    }

    pub fn remedy(&self) -> Remedy {
        Remedy::advice(format!(
            "deploy stack {}, which runs {} again; if that job has damaged the data, correct it first",
            self.job.spec.stack().unwrap_or_default(),
            self.job.spec.name
        ))
    }
}

/// Returns one problem for each job.
pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let by_job = BTreeMap::from_iter(UndoneMigration::all(view).map(|it| (it.job.id, it)));
    let detect = |undone: UndoneMigration<'_>| {
        let cause = format!("it has not run since {}", undone.change());
        Detected::new(
            Kind::MigrationUndone,
            Severity::Warning,
            Object::service(undone.job),
            cause,
            undone.remedy(),
        )
    };
    by_job.into_values().map(detect).collect()
}
