//! The decision: the number of replicas as a pure function of a sequence of observations.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use model::{LoadSignal, ReplicaBounds, ServiceSpec};

use crate::average::Averages;
use crate::observation::{Observation, ScaleDownBlocker};
use crate::status::SignalLoad;

/// The limit of replicas as a multiple of those that have warmed up. A backlog grows while new replicas start, although
/// they will be enough.
const GROWTH_MAX: u64 = 10;
/// The number of steps down in the time of one down delay.
const STEPS_PER_DELAY: u32 = 5;
/// A longer gap in the measurements restarts the down delay. Each new node, replica or stream causes a shorter one.
const GAP_MAX: Duration = Duration::from_secs(10);
/// The time that averages get to catch up after such a gap.
const GAP_RECOVERY: Duration = Duration::from_secs(1);
/// The limit of the weight of one observation in the averages, so that one after a stall does not dominate.
const WEIGHT_MAX: Duration = Duration::from_millis(200);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Decision {
    pub replicas: u64,
    pub reason: String,
}

/// What is remembered of the observations of one spec. Times are those since any fixed moment.
pub(crate) struct Scaler {
    bounds: ReplicaBounds,
    down_delay: Duration,
    /// The target of each replica, and the total load.
    signals: BTreeMap<LoadSignal, (f64, Averages)>,
    /// When each number of replicas was last needed within the down delay; the highest and oldest first.
    peaks: VecDeque<(u64, Duration)>,
    replicas: u64,
    /// The earliest time of the next step down.
    next_step_at: Duration,
    observed_at: Duration,
    /// The last time without missing measurements.
    complete_at: Duration,
}

impl Scaler {
    /// Returns `None` for a service that is not autoscaled.
    pub fn new(spec: &ServiceSpec, now: Duration) -> Option<Self> {
        let (bounds, replicas) = (spec.autoscale_bounds()?, spec.replicas()?);
        let targets = spec.load_targets().ok()?.into_iter();
        Some(Self {
            bounds,
            down_delay: spec.labels.extensions().autoscale.down_delay,
            signals: targets
                .map(|(signal, target)| (signal, (target, Averages::new(signal, target * replicas as f64))))
                .collect(),
            peaks: [(replicas, now)].into(),
            replicas,
            next_step_at: now,
            observed_at: now,
            complete_at: now,
        })
    }

    /// Returns another number of replicas if one is due. It does so until an observation shows the change.
    pub fn decide(&mut self, observation: &Observation, now: Duration) -> Option<Decision> {
        self.record_load(observation, now);
        self.record_peak(observation, now);
        if self.replicas == 0 {
            let wake = || Decision { replicas: 1, reason: "a request or connection is waiting".to_owned() };
            return observation.has_backlog.then(wake);
        }
        if observation.has_exited && self.bounds.min == 0 {
            return Some(Decision { replicas: 0, reason: "all replicas have exited".to_owned() });
        }
        self.scale_up(observation).or_else(|| self.scale_down(observation))
    }

    /// Returns the recent load of each signal.
    pub fn loads(&self) -> impl Iterator<Item = SignalLoad> {
        self.signals.iter().map(|(&signal, (target, averages))| SignalLoad {
            signal,
            total: averages.recent(),
            target: *target,
        })
    }

    fn record_load(&mut self, observation: &Observation, now: Duration) {
        let elapsed = now.saturating_sub(std::mem::replace(&mut self.observed_at, now)).min(WEIGHT_MAX);
        for (signal, (target, averages)) in &mut self.signals {
            if observation.replicas != self.replicas {
                averages.limit(*target * observation.replicas as f64);
            }
            averages.add(observation.load.get(signal).copied().unwrap_or_default(), elapsed);
        }
    }

    fn record_peak(&mut self, observation: &Observation, now: Duration) {
        let restarts_delay = match observation.blocker {
            None => {
                self.complete_at = now;
                false
            }
            Some(ScaleDownBlocker::Update | ScaleDownBlocker::NoneReady) => true,
            Some(ScaleDownBlocker::WarmUp | ScaleDownBlocker::Unmeasured(..)) => {
                now > self.complete_at + GAP_MAX
            }
        };
        // Idle replicas keep their memory, but fewer of them would not use more each.
        let is_unused = self.bounds.min == 0 && !observation.has_traffic;
        let is_idle_memory = |load: &SignalLoad| {
            is_unused && load.signal == LoadSignal::Memory && load.replicas() <= self.replicas
        };
        let loads = self.loads().filter(|load| !is_idle_memory(load));
        let mut needed = match loads.map(|load| load.replicas()).max().unwrap_or(0) {
            _ if restarts_delay || observation.replicas > self.replicas => observation.replicas,
            // An idle replica still uses some CPU, and a short request is in flight at no measurement.
            0 | 1 => u64::from(observation.has_traffic),
            needed => needed.min(self.bounds.max),
        };
        if observation.replicas != self.replicas {
            self.replicas = observation.replicas;
            self.next_step_at = now + self.down_delay / STEPS_PER_DELAY;
        }
        if observation.blocker.is_some() {
            // The averages may lack a part of the load, so what was needed last still counts.
            needed = needed.max(self.peaks.back().map_or(0, |(count, _)| *count));
            self.next_step_at = self.next_step_at.max(now + GAP_RECOVERY);
        }
        while self.peaks.pop_back_if(|(count, _)| *count <= needed).is_some() {}
        self.peaks.push_back((needed, now));
        // Only time that all nodes have reported on counts.
        while self.peaks.pop_front_if(|(_, at)| *at + self.down_delay < observation.measured_at).is_some() {}
    }

    fn scale_up(&self, observation: &Observation) -> Option<Decision> {
        let overloads = self.signals.iter().filter_map(|(&signal, (target, averages))| {
            Some(SignalLoad {
                signal,
                total: averages.overload(target * self.replicas as f64)?,
                target: *target,
            })
        });
        let load = overloads.max_by_key(SignalLoad::replicas)?;
        let growth_limit = GROWTH_MAX * observation.warm_replicas.max(self.bounds.min).max(1);
        let replicas = load.replicas().min(growth_limit).min(self.bounds.max);
        (replicas > self.replicas).then(|| Decision { replicas, reason: load.to_string() })
    }

    fn scale_down(&self, observation: &Observation) -> Option<Decision> {
        let is_due = observation.measured_at >= self.next_step_at;
        let needed = self.peaks.front()?.0;
        let replicas = needed.max(self.step_floor(needed)).max(self.bounds.min);
        if !is_due || replicas >= self.replicas {
            return None;
        }
        let delay = format::duration::go_duration(self.down_delay.as_nanos() as i64);
        let reason = match self.loads().max_by_key(SignalLoad::replicas).filter(|_| replicas > 0) {
            Some(load) => format!("low load for {delay}: {load}"),
            None => format!("no traffic for {delay}"),
        };
        Some(Decision { replicas, reason })
    }

    /// Returns the fewest replicas after one step: half of them, or none of one. A step shrinks, down to a tenth, to leave one
    /// replica per expected request, since requests in flight rise steeply once they wait for each other.
    fn step_floor(&self, needed: u64) -> u64 {
        let requests =
            self.signals.get(&LoadSignal::Requests).map_or(0.0, |(target, _)| target * needed as f64);
        (requests as u64).max(self.replicas.div_ceil(2)).min(self.replicas - self.replicas.div_ceil(10))
    }
}

#[cfg(test)]
mod tests;
