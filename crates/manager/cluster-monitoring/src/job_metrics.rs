//! Metrics of scheduled jobs for Prometheus.

use model::{RunTotals, Service, Timestamp};
use prometheus_text::{Encoder, LabelSet, MetricType};

struct Gauge {
    name: &'static str,
    help: &'static str,
    value: fn(&Service) -> Option<f64>,
}

const GAUGES: [Gauge; 4] = [
    Gauge {
        name: "drover_job_last_run_failed",
        help: "Whether the last run with a result has failed or timed out.",
        value: |job| Some(job.last_result().is_some_and(|run| run.state.is_failure()).into()),
    },
    Gauge {
        name: "drover_job_last_run_duration_seconds",
        help: "The duration of the last run with a result.",
        value: |job| {
            let run = job.last_result()?;
            Some(run.finished_at?.duration_since(run.started_at?).as_secs_f64())
        },
    },
    Gauge {
        name: "drover_job_last_success_timestamp_seconds",
        help: "The end of the last completed run; 0 if there is none.",
        value: |job| {
            Some(job.schedule_status.as_ref().and_then(|status| status.last_success_at).map_or(0.0, seconds))
        },
    },
    Gauge {
        name: "drover_job_next_run_timestamp_seconds",
        help: "The next due time of a schedule that is not paused.",
        value: |job| job.next_due_at().map(seconds),
    },
];

/// Writes the metrics of those services that have a schedule.
pub(crate) fn write(encoder: &mut Encoder, services: &[(&Service, LabelSet)]) {
    let jobs: Vec<_> = services.iter().filter(|(service, _)| service.spec.schedule().is_some()).collect();
    if jobs.is_empty() {
        return;
    }
    for Gauge { name, help, value } in GAUGES {
        let mut family = encoder.family(name, MetricType::Gauge, help);
        for (job, labels) in &jobs {
            if let Some(value) = value(job) {
                family.sample(labels, value);
            }
        }
    }
    let mut family =
        encoder.family("drover_job_runs_total", MetricType::Counter, "Finished runs of a scheduled job.");
    for (job, labels) in &jobs {
        let RunTotals { completed, failed, timed_out, replaced, skipped } =
            job.schedule_status.as_ref().map(|status| status.totals).unwrap_or_default();
        for (state, count) in [
            ("completed", completed),
            ("failed", failed),
            ("timed_out", timed_out),
            ("replaced", replaced),
            ("skipped", skipped),
        ] {
            family.sample_with(labels, &[("state", state)], count);
        }
    }
}

fn seconds(time: Timestamp) -> f64 {
    (time.0 / 1_000_000_000) as f64
}
