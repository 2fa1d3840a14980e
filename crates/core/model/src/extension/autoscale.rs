//! The settings of autoscaling.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Reader;
use crate::LabelError;

/// As in Kubernetes.
const DOWN_DELAY_DEFAULT: Duration = Duration::from_secs(5 * 60);
const DOWN_DELAY_MAX: Duration = Duration::from_secs(24 * 60 * 60);
const WARM_UP_DEFAULT: Duration = Duration::from_secs(5);
const REPLICAS_MAX: u64 = 10_000;
/// A smaller target is most likely a size without its unit.
const MEMORY_MIN_BYTES: u64 = 1 << 20;

/// The autoscaling settings of a service.
#[derive(Debug, Clone, PartialEq)]
pub struct AutoscaleSettings {
    /// Absent if the service is scaled by hand.
    pub bounds: Option<ReplicaBounds>,
    /// The targets that the user has set.
    pub targets: BTreeMap<LoadSignal, LoadTarget>,
    /// The time for which the load has to be low before replicas are removed.
    pub down_delay: Duration,
    /// The time for which a replica that is ready and listens may still be busy with its start.
    pub warm_up: Duration,
}

/// The inclusive range of the number of replicas. `max` is at least 1, and at least `min`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display("{min}..{max}")]
pub struct ReplicaBounds {
    pub min: u64,
    pub max: u64,
}

/// A measure of the load of a service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum LoadSignal {
    /// HTTP requests in flight or queued.
    Requests,
    /// Open TCP connections.
    Connections,
    /// Busy CPUs.
    Cpu,
    /// Used bytes.
    Memory,
}

/// The desired load of each replica, above zero.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum LoadTarget {
    /// In the unit of the signal.
    Absolute(f64),
    /// Of the reservation of CPU or memory, or else of the limit.
    Percent(f64),
}

impl LoadSignal {
    pub const ALL: [Self; 4] = [Self::Requests, Self::Connections, Self::Cpu, Self::Memory];

    /// Returns the resource that the signal measures, in the unit of the signal; 0 if it measures neither.
    pub fn resource_amount(self, nano_cpus: u64, memory_bytes: u64) -> f64 {
        match self {
            Self::Cpu => nano_cpus as f64 / 1e9,
            Self::Memory => memory_bytes as f64,
            Self::Requests | Self::Connections => 0.0,
        }
    }

    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl AutoscaleSettings {
    /// The multiple of its target that a lasting load has to exceed before replicas are added.
    pub const TOLERANCE: f64 = 1.1;

    /// Returns `true` if proxies hold requests and connections while the service has no replica.
    pub fn scales_from_zero(&self) -> bool {
        self.bounds.is_some_and(|bounds| bounds.min == 0)
    }
}

pub(super) fn read(reader: &mut Reader<'_>) -> AutoscaleSettings {
    AutoscaleSettings {
        bounds: reader.parse(&label::AUTOSCALE, bounds),
        targets: reader.parse(&label::AUTOSCALE_TARGET, targets).unwrap_or_default(),
        down_delay: reader.parse(&label::AUTOSCALE_DOWN_DELAY, down_delay).unwrap_or(DOWN_DELAY_DEFAULT),
        warm_up: reader.value(&label::AUTOSCALE_WARM_UP, label::value::duration).unwrap_or(WARM_UP_DEFAULT),
    }
}

fn bounds(text: &str) -> Result<ReplicaBounds, LabelError> {
    let label = &label::AUTOSCALE;
    let numbers =
        text.split_once("..").and_then(|(min, max)| min.trim().parse().ok().zip(max.trim().parse().ok()));
    match numbers.ok_or_else(|| LabelError::value(label, label.name, text))? {
        (min, max) if min > max => Err(LabelError::range(label, text, "the minimum is above the maximum")),
        (min, max @ 1..=REPLICAS_MAX) => Ok(ReplicaBounds { min, max }),
        _ => Err(LabelError::range(label, text, "use a maximum of 1 to 10000")),
    }
}

fn down_delay(text: &str) -> Result<Duration, LabelError> {
    label::value::duration(text.trim())
        .filter(|delay| (Duration::from_secs(1)..=DOWN_DELAY_MAX).contains(delay))
        .ok_or_else(|| LabelError::range(&label::AUTOSCALE_DOWN_DELAY, text, "use a duration of 1s to 24h"))
}

fn targets(text: &str) -> Result<BTreeMap<LoadSignal, LoadTarget>, LabelError> {
    let label = &label::AUTOSCALE_TARGET;
    if text.split(',').skip(1).any(|item| item.starts_with(|c: char| c.is_ascii_digit())) {
        return Err(LabelError::range(
            label,
            text,
            "a comma separates targets: use a decimal point, as in cpu=0.5",
        ));
    }
    let mut targets = BTreeMap::new();
    for item in text.split(',') {
        let (signal, target) = target(item).ok_or_else(|| LabelError::value(label, label.name, text))?;
        let reason = match (signal, target) {
            (LoadSignal::Memory, LoadTarget::Absolute(bytes)) if bytes < MEMORY_MIN_BYTES as f64 => {
                "use at least 1MB of memory, or a percentage"
            }
            (_, LoadTarget::Absolute(value) | LoadTarget::Percent(value)) if value < 0.001 => {
                "use at least 0.001"
            }
            _ if targets.insert(signal, target).is_some() => "name each signal once",
            _ => continue,
        };
        return Err(LabelError::range(label, text, reason));
    }
    Ok(targets)
}

fn target(text: &str) -> Option<(LoadSignal, LoadTarget)> {
    let (name, value) = text.split_once('=')?;
    let signal =
        LoadSignal::ALL.into_iter().find(|signal| signal.as_str().eq_ignore_ascii_case(name.trim()))?;
    let number = |text: &str| text.trim().parse::<f64>().ok().filter(|number| number.is_finite());
    let target = match (signal, value.trim().strip_suffix('%')) {
        (LoadSignal::Cpu | LoadSignal::Memory, Some(percent)) => LoadTarget::Percent(number(percent)?),
        (LoadSignal::Memory, None) => LoadTarget::Absolute(label::value::size_bytes(value.trim())? as f64),
        (LoadSignal::Requests | LoadSignal::Connections | LoadSignal::Cpu, _) => {
            LoadTarget::Absolute(number(value)?)
        }
    };
    Some((signal, target))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn invalid_settings_are_refused_with_their_cause() {
        for (text, cause) in [
            ("5..2", "above the maximum"),
            ("0..0", "1 to 10000"),
            ("1..10001", "1 to 10000"),
            ("2-20", "2..20"),
            ("-1..2", "2..20"),
        ] {
            assert!(bounds(text).unwrap_err().to_string().contains(cause), "{text}");
        }
        for (text, cause) in [
            ("cpu=0", "at least"),
            ("cpu=0,5", "decimal point"),
            ("memory=70", "1MB"),
            ("cpu=1,cpu=2", "once"),
            ("requests=5%", "requests=N"),
            ("cpu=NaN", "cpu=CPUS"),
        ] {
            assert!(targets(text).unwrap_err().to_string().contains(cause), "{text}");
        }
        assert!(down_delay("0").is_err() && down_delay("25h").is_err());
    }

    proptest! {
        #[test]
        fn accepted_bounds_are_ordered_and_print_as_they_parse(text in " ?[-+]?[0-9]{0,5}[ .]{1,3}[0-9]{0,5}.?") {
            if let Ok(parsed) = bounds(&text) {
                prop_assert!(parsed.min.max(1) <= parsed.max);
                prop_assert_eq!(bounds(&parsed.to_string()), Ok(parsed));
            }
        }

        #[test]
        fn targets_are_read_as_people_type_them(requests in 0.01..1e6, percent in 1..400_u32, blank in " ?") {
            let text = format!("requests={requests},{blank}CPU{blank}={blank}{percent}{blank}%");
            let expected = [(LoadSignal::Requests, LoadTarget::Absolute(requests)), (LoadSignal::Cpu, LoadTarget::Percent(percent.into()))];
            prop_assert_eq!(targets(&text), Ok(expected.into()));
        }
    }
}
