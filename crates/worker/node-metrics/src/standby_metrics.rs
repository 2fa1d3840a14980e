//! Metrics of the standbys on this node.

use engine_json::Time;
use engine_json::standby::StandbyStatus;
use prometheus_text::MetricType::{Counter, Gauge};
use prometheus_text::{Encoder, LabelSet};

/// Writes the age and the traffic of each volume. A standby and its replacement differ in the label `standby`.
pub(crate) fn write(encoder: &mut Encoder, standbys: &[StandbyStatus], now: Time) {
    let mut volumes = Vec::new();
    for status in standbys.iter().filter(|status| !status.is_promoted) {
        for name in &status.volumes {
            volumes.push((
                LabelSet::default().with("standby", &status.id).with("volume", name),
                status,
                name,
            ));
        }
    }
    if volumes.is_empty() {
        return;
    }
    let mut ages = encoder.family("drover_standby_age_seconds", Gauge, "Age of the data of a standby.");
    for (labels, status, name) in &volumes {
        ages.sample(labels, now.since(status.instant_of(name)).as_secs_f64());
    }
    let help = "Bytes that the standby of a volume has received, for all its volumes.";
    let mut traffic = encoder.family("drover_standby_received_bytes_total", Counter, help);
    for (labels, status, _) in &volumes {
        traffic.sample(labels, status.received_bytes());
    }
}

#[cfg(test)]
mod tests {
    use engine_json::standby::{FilesPosition, LogPosition};

    use super::*;

    fn at(seconds: i64) -> Time {
        Time::from_nanoseconds(seconds * 1_000_000_000)
    }

    fn text(standbys: &[StandbyStatus]) -> String {
        let mut encoder = Encoder::default();
        write(&mut encoder, standbys, at(100));
        encoder.finish()
    }

    #[test]
    fn each_volume_has_its_own_age_until_the_promotion() {
        let status = StandbyStatus {
            id: "a".into(),
            volumes: vec!["db".into(), "uploads".into()],
            files: FilesPosition { instant: at(60), received_bytes: 5, ..FilesPosition::default() },
            log: Some(LogPosition {
                volume: "db".into(),
                instant: at(98),
                received_bytes: 2,
                ..LogPosition::default()
            }),
            ..StandbyStatus::default()
        };

        let following = text(std::slice::from_ref(&status));
        let promoted = text(&[StandbyStatus { is_promoted: true, ..status }]);

        for line in [
            r#"drover_standby_age_seconds{standby="a",volume="db"} 2"#,
            r#"drover_standby_age_seconds{standby="a",volume="uploads"} 40"#,
            r#"drover_standby_received_bytes_total{standby="a",volume="db"} 7"#,
        ] {
            assert!(following.lines().any(|found| found == line), "{line} in {following}");
        }
        assert_eq!(promoted, "");
    }
}
