//! Decisions in simulated time.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::*;

const TICK: Duration = Duration::from_millis(100);
const SHOP: &str = "drover.balance_requests=80 drover.max_concurrency=4";

struct Run {
    scaler: Scaler,
    observation: Observation,
    now: Duration,
    is_silent: bool,
    /// Each decision, with its time in seconds.
    changes: Vec<(f64, u64)>,
    rng: StdRng,
    requests: u64,
}

impl Run {
    fn new(replicas: u64, bounds: &str, words: &str) -> Self {
        let spec =
            testkit::notation::service(&format!("web x{replicas} drover.autoscale={bounds} {words}")).spec;
        Self {
            scaler: Scaler::new(&spec, Duration::ZERO).unwrap(),
            observation: Observation { replicas, warm_replicas: replicas, ..Observation::default() },
            now: Duration::ZERO,
            is_silent: false,
            changes: Vec::new(),
            rng: StdRng::seed_from_u64(1),
            requests: 0,
        }
    }

    fn tick(&mut self) {
        self.now += TICK;
        if !self.is_silent {
            self.observation.measured_at = self.now;
        }
        if let Some(Decision { replicas, .. }) = self.scaler.decide(&self.observation, self.now) {
            self.observation.replicas = replicas;
            self.changes.push((self.now.as_secs_f64(), replicas));
        }
    }

    /// Repeats the observation, and returns the resulting number of replicas.
    fn wait(&mut self, seconds: u32) -> u64 {
        (0..seconds * 10).for_each(|_| self.tick());
        self.observation.replicas
    }

    /// Runs an M/M/c queue: Poisson arrivals, and 20 ms per request on average. Replicas start in 2 s.
    fn serve(&mut self, seconds: u32, arrival_rate: f64, threads: u64) {
        let mut ready = VecDeque::from([self.observation.replicas; 20]);
        for _ in 0..seconds * 10 {
            let servers = threads * ready.pop_front().unwrap().min(self.observation.replicas);
            let mut remaining = TICK.as_secs_f64();
            loop {
                let event_rate = arrival_rate + 50.0 * self.requests.min(servers) as f64;
                remaining += self.rng.random::<f64>().ln() / event_rate;
                match self.rng.random_bool(arrival_rate / event_rate) {
                    _ if remaining < 0.0 => break,
                    true => self.requests += 1,
                    false => self.requests -= 1,
                }
            }
            self.observation.load.insert(LoadSignal::Requests, self.requests as f64);
            self.observation.has_traffic = true;
            self.tick();
            ready.push_back(self.observation.replicas);
        }
    }
}

#[test]
fn steady_hour_with_noise_does_not_change_the_count() {
    for (replicas, arrival_rate, threads) in [(1, 20.0, 1), (2, 50.0, 1), (3, 400.0, 4), (6, 900.0, 100)] {
        let mut run = Run::new(replicas, "1..20", SHOP);

        run.serve(3600, arrival_rate, threads);

        assert_eq!(run.changes, [], "{arrival_rate} requests/s");
    }
}

#[test]
fn spike_is_met_within_a_second_and_the_count_then_settles() {
    let mut run = Run::new(2, "2..20", SHOP);
    run.serve(10, 50.0, 1);

    run.serve(4, 400.0, 1);
    assert!(run.changes.iter().any(|(at, replicas)| *at <= 10.5 && *replicas >= 16), "{:?}", run.changes);
    assert!(run.requests < 30, "the backlog is {}", run.requests);

    run.changes.clear();
    run.serve(3600, 400.0, 1);
    assert!(run.changes.is_sorted_by(|earlier, later| earlier.1 > later.1), "{:?}", run.changes);
    assert!((9..=12).contains(&run.observation.replicas), "{:?}", run.changes);
}

#[test]
fn growth_is_limited_until_replicas_have_warmed_up() {
    let mut run = Run::new(2, "1..150", SHOP);
    run.observation.load.insert(LoadSignal::Requests, 1e6);

    assert_eq!(run.wait(60), 20);
    run.observation.warm_replicas = 20;
    assert_eq!(run.wait(1), 150);
}

#[test]
fn signal_that_needs_most_replicas_wins() {
    let mut run = Run::new(2, "1..20", "cpu=2 drover.autoscale.target=cpu=25%,connections=10");
    run.observation.load = [(LoadSignal::Cpu, 2.9), (LoadSignal::Connections, 35.0)].into();

    assert_eq!((run.wait(1), run.wait(900)), (6, 6));
    run.observation.load.remove(&LoadSignal::Cpu);
    assert_eq!(run.wait(900), 4);
}

#[test]
fn small_lasting_excess_adds_replicas() {
    let mut run = Run::new(7, "1..20", SHOP);
    run.observation.load.insert(LoadSignal::Requests, 31.0);

    assert_eq!((run.wait(10), run.wait(120)), (7, 9));
}

#[test]
fn replicas_are_removed_after_the_delay_in_steps() {
    let mut run = Run::new(16, "3..20", SHOP);

    assert_eq!([299, 30, 60, 60, 900].map(|seconds| run.wait(seconds)), [16, 14, 7, 4, 3]);
}

#[test]
fn last_replica_stays_with_any_traffic_and_returns_at_once() {
    let mut run = Run::new(1, "0..5", "drover.autoscale.target=memory=1GB");
    run.observation.load.insert(LoadSignal::Memory, 1e8);
    for _ in 0..3 {
        run.observation.has_traffic = true;
        run.tick();
        run.observation.has_traffic = false;
        assert_eq!(run.wait(299), 1);
    }
    assert_eq!(run.wait(2), 0);

    run.observation.has_backlog = true;
    run.tick();

    assert_eq!(run.observation.replicas, 1);
}

#[test]
fn updates_and_missing_measurements_scale_up_but_never_down() {
    for blocker in [ScaleDownBlocker::Update, ScaleDownBlocker::Unmeasured("w1".into(), "it does not report")]
    {
        let mut run = Run::new(4, "0..8", SHOP);
        run.observation.blocker = Some(blocker);

        assert_eq!(run.wait(900), 4);
        run.observation.load.insert(LoadSignal::Requests, 500.0);
        assert_eq!(run.wait(1), 8);
        run.observation.load.clear();
        assert_eq!(run.wait(900), 8);
        run.observation.blocker = None;
        assert_eq!((run.wait(299), run.wait(2)), (8, 4));
    }
}

#[test]
fn report_from_before_the_end_of_the_delay_does_not_scale_down() {
    let mut run = Run::new(1, "0..1", "drover.autoscale.down_delay=2s");
    run.wait(1);

    run.is_silent = true;

    assert_eq!(run.wait(4), 1);
}

#[test]
fn short_gap_in_the_measurements_is_not_low_load() {
    let mut run = Run::new(4, "1..8", &format!("{SHOP} drover.autoscale.down_delay=1s"));
    run.observation.blocker = Some(ScaleDownBlocker::Unmeasured("w1".into(), "it does not report"));
    run.wait(5);

    run.observation.blocker = None;
    run.observation.load.insert(LoadSignal::Requests, 13.0);
    run.wait(10);

    assert_eq!(run.changes, []);
}

#[test]
fn service_whose_replicas_have_exited_goes_to_zero_despite_traffic() {
    for (bounds, expected) in [("0..2", 0), ("1..2", 1)] {
        let mut run = Run::new(1, bounds, SHOP);
        run.observation.blocker = Some(ScaleDownBlocker::NoneReady);
        (run.observation.has_exited, run.observation.has_traffic) = (true, true);

        assert_eq!(run.wait(1), expected, "{bounds}");
    }
}

#[test]
fn memory_of_unused_replicas_does_not_keep_them_from_zero() {
    for (has_traffic, expected) in [(true, 4), (false, 0)] {
        let mut run = Run::new(4, "0..8", "drover.autoscale.target=memory=32MB");
        run.observation.has_traffic = has_traffic;

        for _ in 0..4500 {
            run.observation.load.insert(LoadSignal::Memory, 28e6 * run.observation.replicas as f64);
            run.tick();
        }

        assert_eq!(run.observation.replicas, expected, "{:?}", run.changes);
    }
}
