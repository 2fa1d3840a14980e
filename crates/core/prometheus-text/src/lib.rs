//! Encoder for the text format of Prometheus, version 0.0.4.
//!
//! * [`Encoder`] collects metric families; [`Family`] writes the samples of one.
//! * [`LabelSet`] has the labels of a sample. It is encoded once and used for many samples, since a scrape of a hundred
//!   containers has thousands of them. Existing libraries allocate each label of each sample.
//!
//! [`DurationHistogram`] collects durations.
//!
//! It has no registry: whoever knows the values writes them when they are requested.

mod histogram;
mod label_set;

use std::fmt::{Display, Write};

pub use histogram::{DURATION_BOUNDS_SECONDS, DurationHistogram};
pub use label_set::LabelSet;

/// The value of the header `Content-Type`.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The type of a metric.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MetricType {
    /// A number that only grows. Its name ends with `_total`.
    Counter,
    Gauge,
    Histogram,
}

impl MetricType {
    fn as_str(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

/// Metric families in the text format.
#[derive(Debug, Default)]
pub struct Encoder {
    text: String,
}

impl Encoder {
    /// Begins a metric family. All samples of a name belong to one family. The help text has no line breaks.
    pub fn family<'e>(&'e mut self, name: &'e str, metric_type: MetricType, help: &str) -> Family<'e> {
        let metric_type = metric_type.as_str();
        write(&mut self.text, format_args!("# HELP {name} {help}\n# TYPE {name} {metric_type}\n"));
        Family { name, text: &mut self.text }
    }

    /// Writes a family with a single sample, without labels.
    pub fn single(&mut self, name: &str, metric_type: MetricType, help: &str, value: impl Display) {
        self.family(name, metric_type, help).sample(&LabelSet::default(), value);
    }

    /// Returns the text.
    pub fn finish(self) -> String {
        self.text
    }
}

/// A metric family, to which samples are added.
#[derive(Debug)]
pub struct Family<'e> {
    name: &'e str,
    text: &'e mut String,
}

impl Family<'_> {
    /// Writes a sample.
    pub fn sample(&mut self, labels: &LabelSet, value: impl Display) {
        self.line("", labels, &[], value);
    }

    /// Writes a sample with further labels, whose names are not in the label set.
    pub fn sample_with(&mut self, labels: &LabelSet, further: &[(&str, &str)], value: impl Display) {
        self.line("", labels, further, value);
    }

    /// Writes a histogram. `counts` has the number of observations up to each bound that are above the previous one,
    /// and finally those above all bounds.
    pub fn histogram(&mut self, labels: &LabelSet, bounds: &[f64], counts: &[u64], sum: f64) {
        let mut total = 0;
        let ends = bounds.iter().map(f64::to_string).chain(["+Inf".to_owned()]);
        for (end, count) in ends.zip(counts) {
            total += count;
            self.line("_bucket", labels, &[("le", &end)], total);
        }
        self.line("_sum", labels, &[], sum);
        self.line("_count", labels, &[], total);
    }

    fn line(&mut self, suffix: &str, labels: &LabelSet, further: &[(&str, &str)], value: impl Display) {
        self.text.push_str(self.name);
        self.text.push_str(suffix);
        if !labels.is_empty() || !further.is_empty() {
            self.text.push('{');
            self.text.push_str(labels.as_str());
            for (index, (name, value)) in further.iter().enumerate() {
                if index > 0 || !labels.is_empty() {
                    self.text.push(',');
                }
                label_set::write_label(self.text, name, value);
            }
            self.text.push('}');
        }
        write(self.text, format_args!(" {value}\n"));
    }
}

fn write(text: &mut String, arguments: std::fmt::Arguments<'_>) {
    text.write_fmt(arguments).expect("writing to a string does not fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_have_help_and_type() {
        let mut encoder = Encoder::default();
        let labels = LabelSet::default().with("name", "a \"b\"\\\n");

        let mut family = encoder.family("x_total", MetricType::Counter, "Requests.");
        family.sample(&labels, 5);
        family.sample_with(&labels, &[("code", "200")], 0.5);
        family.sample_with(&LabelSet::default(), &[("a", "1"), ("b", "2")], 1);
        encoder.single("y", MetricType::Gauge, "One.", 1);

        let expected = r#"# HELP x_total Requests.
# TYPE x_total counter
x_total{name="a \"b\"\\\n"} 5
x_total{name="a \"b\"\\\n",code="200"} 0.5
x_total{a="1",b="2"} 1
# HELP y One.
# TYPE y gauge
y 1
"#;
        assert_eq!(encoder.finish(), expected);
    }

    #[test]
    fn buckets_of_histograms_are_cumulative() {
        let mut encoder = Encoder::default();

        let mut family = encoder.family("d", MetricType::Histogram, "Duration.");
        family.histogram(&LabelSet::default(), &[0.5, 1.0], &[1, 2, 3], 7.5);

        let text = encoder.finish();
        let lines: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(
            lines,
            [
                "d_bucket{le=\"0.5\"} 1",
                "d_bucket{le=\"1\"} 3",
                "d_bucket{le=\"+Inf\"} 6",
                "d_sum 7.5",
                "d_count 6"
            ]
        );
    }
}
