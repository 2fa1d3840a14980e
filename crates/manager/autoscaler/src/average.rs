//! Moving averages of one signal, which tell a rise of the load from noise.

use std::time::Duration;

use model::LoadSignal;

/// An exponential moving average, and the threshold above which replicas are added.
struct Window {
    seconds: f64,
    /// The threshold as a multiple of the capacity, which is the sum of the targets of all replicas.
    factor: f64,
    /// A further margin in standard deviations, which for random arrivals are the square root of the mean.
    deviations: f64,
}

/// The shorter the window, the larger the excess that it needs. Knative also reacts at once to twice the target, and
/// Kubernetes also tolerates 10 %.
const COUNT_WINDOWS: &[Window] = &[
    Window { seconds: 0.3, factor: 2.0, deviations: 6.0 },
    Window { seconds: 3.0, factor: 1.3, deviations: 3.0 },
    Window { seconds: 60.0, factor: model::AutoscaleSettings::TOLERANCE, deviations: 0.5 },
];
/// Without the shortest window, since a garbage collection or a health check is no spike.
const RESOURCE_WINDOWS: &[Window] = &[
    Window { seconds: 3.0, factor: 1.3, deviations: 0.0 },
    Window { seconds: 60.0, factor: model::AutoscaleSettings::TOLERANCE, deviations: 0.0 },
];

/// The averages of the total load of a service, from the shortest window to the longest.
pub(crate) struct Averages {
    latest: f64,
    windows: Vec<(&'static Window, f64)>,
}

impl Averages {
    /// Starts at the capacity, which is a reason for neither more nor fewer replicas.
    pub fn new(signal: LoadSignal, capacity: f64) -> Self {
        let windows = match signal {
            LoadSignal::Requests | LoadSignal::Connections => COUNT_WINDOWS,
            LoadSignal::Cpu | LoadSignal::Memory => RESOURCE_WINDOWS,
        };
        Self { latest: 0.0, windows: windows.iter().map(|window| (window, capacity)).collect() }
    }

    pub fn add(&mut self, load: f64, elapsed: Duration) {
        self.latest = load;
        for (window, average) in &mut self.windows {
            *average = load + (*average - load) * (-elapsed.as_secs_f64() / window.seconds).exp();
        }
    }

    /// Forgets load above a new capacity. The change of the replicas has dealt with it.
    pub fn limit(&mut self, capacity: f64) {
        self.windows.iter_mut().for_each(|(_, average)| *average = average.min(capacity));
    }

    /// Returns the average of the shortest window.
    pub fn recent(&self) -> f64 {
        self.windows[0].1
    }

    /// Returns the load to provide for, if an average is above its threshold. That average lags behind, so the load is
    /// taken from the next shorter window, as far as it is still there.
    pub fn overload(&self, capacity: f64) -> Option<f64> {
        let exceeded = self.windows.iter().position(|(window, average)| {
            *average > capacity * window.factor + capacity.sqrt() * window.deviations
        })?;
        Some(self.windows[..exceeded].last().map_or(self.latest, |(_, average)| average.min(self.latest)))
    }
}
