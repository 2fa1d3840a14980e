//! The responses that all nodes have reported for an update.

use std::time::Duration;

use engine_json::extension::{ResponseReport, ResponseSample};
use model::{RequestCounts, ServiceId, Timestamp, Verdict};

use crate::comparison::{Sample, Samples};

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
}

impl Evidence {
    pub fn merge(reports: &Reports, service: ServiceId, verdict: &Verdict) -> Self {
        let (mut evidence, key) = (Self::default(), service.to_string());
        for (at, report) in &reports.received {
            let find = |version: u32| report.services.get(&key)?.iter().find(|it| it.version == version);
            if let Some(old) = find(verdict.baseline.0) {
                add_old(&mut evidence.requests, convert(&old.samples, *at));
                add_old(&mut evidence.probes, convert(&old.probes, *at));
                add_counts(&mut evidence.old, (old.requests, old.errors), &old.probes);
            }
            if let Some(new) = find(verdict.version.0) {
                evidence.requests.new.extend(convert(&new.samples, *at));
                evidence.probes.new.extend(convert(&new.probes, *at));
                add_counts(&mut evidence.new, (new.requests, new.errors), &new.probes);
            }
        }
        for samples in [&mut evidence.requests, &mut evidence.probes] {
            // The cause of the errors before a resumed update may be gone.
            samples.new.retain(|sample| sample.at >= verdict.started_at);
            samples.new.sort_by_key(|sample| sample.at);
            samples.old.sort_by_key(|sample| sample.at);
        }
        evidence
    }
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
