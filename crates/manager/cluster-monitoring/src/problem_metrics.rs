//! Metrics of problems for Prometheus.

use problem::{ProblemList, Severity};
use prometheus_text::{Encoder, LabelSet, MetricType};

/// Writes a series for each problem. Causes are no labels, since each change of their text would begin another series.
pub fn write_problem_metrics(encoder: &mut Encoder, list: &ProblemList) {
    let list = list.without_risks();
    let help = "Whether this manager has a current list of all problems.";
    encoder.single("drover_problems_complete", MetricType::Gauge, help, u8::from(list.is_complete()));
    let mut family = encoder.family("drover_problems", MetricType::Gauge, "The number of listed problems.");
    for severity in [Severity::Critical, Severity::Warning] {
        let count = list.problems.iter().filter(|problem| problem.severity == severity).count();
        family.sample_with(&LabelSet::default(), &[("severity", severity.as_str())], count);
    }
    let help = "The start of an open problem.";
    let mut family = encoder.family("drover_problem_start_timestamp_seconds", MetricType::Gauge, help);
    for problem in &list.problems {
        let labels = LabelSet::default()
            .with("id", &problem.id)
            .with("kind", &problem.kind)
            .with("severity", problem.severity.as_str())
            .with("object", problem.object.kind.as_str())
            .with("name", &problem.object.name)
            .with("stack", &problem.object.stack);
        family.sample(&labels, problem.since / 1000);
    }
}
