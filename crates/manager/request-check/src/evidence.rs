//! The responses that all nodes have reported for an update.

use std::time::Duration;

use engine_json::extension::{ResponseReport, ResponseSample, VersionResponses};
use model::{
    ReleaseKind, RequestCounts, Service, SpecVersion, TaskTemplateId, Timestamp, UpdateState, Verdict,
};
use store::View;

use crate::comparison::{Sample, Samples};
use crate::{gap, outage};

/// A proxy keeps the first and the latest samples of a version.
const FIRST_COUNT: usize = 64;
const LATEST_COUNT: usize = 128;

/// The reports of one poll.
#[derive(Default)]
pub(crate) struct Reports {
    /// Each with the time of its arrival.
    pub received: Vec<(Timestamp, ResponseReport)>,
    /// Set while a node that has not answered may still do so.
    pub is_incomplete: bool,
}

#[derive(Default)]
pub(crate) struct Evidence {
    pub requests: Samples,
    pub probes: Samples,
    pub new: RequestCounts,
    pub old: RequestCounts,
    /// Set if the old replicas may run the new code too, since project files are delivered in place.
    pub shares_files: bool,
    /// The requests to the new version that have no result.
    pub open_requests: u64,
}

impl Evidence {
    pub fn merge(reports: &Reports, view: &View, service: &Service, verdict: &Verdict) -> Self {
        let mut evidence = Self::default();
        let (earlier, baseline) = match view.replaced_service(service) {
            Some(replaced) => (&**replaced, last_good_version(replaced)),
            None => (service, verdict.baseline),
        };
        for (at, report) in &reports.received {
            if let Some(old) = find(report, earlier, baseline) {
                add_old(&mut evidence.requests, convert(&old.samples, *at));
                add_old(&mut evidence.probes, convert(&old.probes, *at));
                add_counts(&mut evidence.old, (old.requests, old.errors), &old.probes);
            }
            if let Some(new) = find(report, service, verdict.version) {
                let open = u64::from(new.open_requests);
                evidence.open_requests += open;
                // A version that has never answered has no other counts, so its open requests count as errors.
                if new.samples.is_empty() {
                    add_counts(&mut evidence.new, (open, open), &[]);
                }
                evidence.requests.new.extend(convert(&new.samples, *at));
                evidence.probes.new.extend(convert(&new.probes, *at));
                add_counts(&mut evidence.new, (new.requests, new.errors), &new.probes);
            }
        }
        let template = TaskTemplateId { service: earlier.id, version: baseline };
        evidence.shares_files = orchestrator::has_other_project_files(view, service, template);
        let window = evidence.shares_files.then(|| SharedFiles::of(view, service, baseline));
        for samples in [&mut evidence.requests, &mut evidence.probes] {
            samples.old.retain(|sample| window.is_none_or(|window| window.is_baseline(sample)));
            // The cause of the errors before a resumed update may be gone.
            samples.new.retain(|sample| sample.at >= verdict.started_at);
            samples.new.sort_by_key(|sample| sample.at);
            samples.old.sort_by_key(|sample| sample.at);
        }
        // The totals of a proxy include the errors that a failed release of another service has caused.
        if let Some(end) = last_rollback_end(view, service).filter(|_| evidence.old.errors > 0) {
            let old = evidence.requests.old.iter().chain(&evidence.probes.old);
            let later: Vec<Sample> = old.filter(|sample| sample.at >= end).copied().collect();
            if !later.is_empty() {
                evidence.old = outage::counts(&later);
            }
        }
        evidence
    }
}

/// The time in which old replicas may have run the project files of later versions.
#[derive(Clone, Copy)]
pub(crate) struct SharedFiles {
    /// The write of the first version after the baseline, which may have been rejected since.
    first_write: Timestamp,
    /// The write of the present version. Its migration may get the files long before its update starts.
    last_write: Timestamp,
}

impl SharedFiles {
    pub fn of(view: &View, service: &Service, baseline: SpecVersion) -> Self {
        let last_write = gap::written_at(view, service);
        let later = view.templates_of_service(service.id).filter(|template| template.id.version > baseline);
        Self {
            first_write: later.map(|template| template.meta.created_at).fold(last_write, Timestamp::min),
            last_write,
        }
    }

    /// Returns `true` if a response of an old replica is that of the old files. Between the writes, only a success is.
    pub fn is_baseline(self, sample: &Sample) -> bool {
        sample.at < if sample.is_error { self.first_write } else { self.last_write }
    }
}

impl Reports {
    /// Returns `true` if a proxy has seen a response of this version of a service.
    pub fn has_responses(&self, service: &Service, version: SpecVersion) -> bool {
        self.received.iter().any(|(_, report)| find(report, service, version).is_some())
    }

    /// Returns the number of requests to the current version of a service that have no result.
    pub fn open_requests(&self, service: &Service) -> u64 {
        let of_nodes =
            self.received.iter().filter_map(|(_, report)| find(report, service, service.spec_version));
        of_nodes.map(|responses| u64::from(responses.open_requests)).sum()
    }

    /// Returns the samples of the current version of a service, in no order.
    pub fn samples_of(&self, service: &Service) -> Vec<Sample> {
        let of_nodes = self.received.iter().filter_map(|(at, report)| {
            Some(convert(&find(report, service, service.spec_version)?.samples, *at))
        });
        of_nodes.flatten().collect()
    }
}

/// Returns the time at which the last rollback of the stack of a service has ended.
fn last_rollback_end(view: &View, service: &Service) -> Option<Timestamp> {
    let releases = view.releases_of_stack(service.spec.stack()?);
    let rollbacks =
        releases.filter(|release| release.kind != ReleaseKind::Deploy && release.state.has_ended());
    rollbacks.map(|release| release.meta.updated_at).max()
}

/// Returns the version of a replaced service with which its successor is compared.
pub(crate) fn last_good_version(service: &Service) -> SpecVersion {
    let state = service.update_status.as_ref().map(|status| status.state);
    match service.revisions.before_update() {
        Some(earlier) if matches!(state, Some(UpdateState::Updating | UpdateState::Paused)) => {
            earlier.version
        }
        Some(_) | None => service.spec_version,
    }
}

fn find<'a>(
    report: &'a ResponseReport,
    service: &Service,
    version: SpecVersion,
) -> Option<&'a VersionResponses> {
    report.services.get(&service.id.to_string())?.iter().find(|responses| responses.version == version.0)
}

fn convert(samples: &[ResponseSample], received_at: Timestamp) -> Vec<Sample> {
    let converted = samples.iter().take(FIRST_COUNT + LATEST_COUNT).map(|sample| {
        let age = Duration::from_millis(sample.age_ms.into());
        let at = Timestamp(received_at.0 - age.as_nanos() as i64);
        Sample { at, source: sample.source, is_error: sample.is_error }
    });
    converted.collect()
}

fn add_old(samples: &mut Samples, mut of_node: Vec<Sample>) {
    if of_node.len() == FIRST_COUNT + LATEST_COUNT {
        of_node.sort_by_key(|sample| sample.at);
        samples.complete_since = samples.complete_since.max(of_node[FIRST_COUNT].at);
    }
    samples.old.extend(of_node);
}

fn add_counts(sum: &mut RequestCounts, (requests, errors): (u64, u64), probes: &[ResponseSample]) {
    let failed_probes = probes.iter().filter(|probe| probe.is_error).count();
    sum.requests = sum.requests.saturating_add(requests).saturating_add(probes.len() as u64);
    sum.errors = sum.errors.saturating_add(errors).saturating_add(failed_probes as u64);
}

#[cfg(test)]
mod tests {
    use model::{Meta, Release, ReleaseFailureAction, ReleaseId, ReleaseState};
    use testkit::notation::{self, NOW};

    use super::*;

    fn release_that_ended_10_s_ago(kind: ReleaseKind) -> Release {
        Release {
            id: ReleaseId::from_bits(1),
            meta: Meta { updated_at: Timestamp(NOW.0 - 10_000_000_000), ..Meta::default() },
            stack: "s".into(),
            sequence: 1,
            user: String::new(),
            principal: None,
            message: String::new(),
            commit: String::new(),
            kind,
            failure_action: ReleaseFailureAction::Pause,
            is_default_action: false,
            skips_request_check: false,
            takeovers: Default::default(),
            edits: Default::default(),
            accepted_risks: Default::default(),
            state: ReleaseState::Succeeded,
            failure: None,
            number: None,
            rollback: None,
            steps: Vec::new(),
            services: Vec::new(),
        }
    }

    #[test]
    fn counts_of_the_previous_version_begin_after_the_last_rollback() {
        for (kind, expected) in
            [(ReleaseKind::Deploy, (900, 50)), (ReleaseKind::AutomaticRollback { to: 1 }, (2, 0))]
        {
            let mut view = notation::parse("web stack=s v2 previous=v1");
            view.apply_unchecked(&store::Change::Put(release_that_ended_10_s_ago(kind).into()));
            let service = view.service_by_name("web").unwrap();
            let samples = [20_000, 5000, 1000].map(|age_ms| ResponseSample {
                age_ms,
                source: 0,
                is_error: age_ms > 10_000,
            });
            let old = VersionResponses {
                version: 1,
                requests: 900,
                errors: 50,
                samples: samples.into(),
                ..Default::default()
            };
            let services = [(service.id.to_string(), vec![old])].into();
            let reports =
                Reports { received: vec![(NOW, ResponseReport { services })], is_incomplete: false };
            let verdict = Verdict { baseline: SpecVersion(1), version: SpecVersion(2), ..Verdict::default() };

            let counts = Evidence::merge(&reports, &view, service, &verdict).old;

            assert_eq!((counts.requests, counts.errors), expected, "{kind:?}");
        }
    }
}
