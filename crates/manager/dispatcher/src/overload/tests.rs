use std::hash::{DefaultHasher, Hash, Hasher};

use store::{Change, Object};
use testkit::notation;

use super::*;
use crate::liveness::Liveness;

/// The second in which the worker of the model is last heard.
const SILENT_FROM: u64 = 10;

fn at(second: u64) -> Timestamp {
    Timestamp(0).plus(Duration::from_secs(second))
}

fn managers() -> [Manager; 3] {
    [Manager::Local, Manager::Follower(notation::node("b").id), Manager::Follower(notation::node("c").id)]
}

#[test]
fn silence_is_excused_only_by_managers_that_could_have_caused_it() {
    let [leader, b, c] = managers();
    // The silence lasts from 10 to 40. Each case: the session, the overloads, the counted seconds, and the causes.
    for (session, times, counted, causes) in [
        (Some(leader), vec![(0..40, c)], 30, vec![]),
        (Some(b), vec![(0..40, c)], 30, vec![]),
        (Some(b), vec![(10..20, b)], 16, vec![b]),
        (Some(b), vec![(10..20, leader)], 16, vec![leader]),
        (Some(b), vec![(0..10, b), (10..40, c)], 30, vec![]),
        (Some(b), vec![(10..11, leader), (11..40, c)], 28, vec![leader]),
        (Some(b), vec![(10..12, b), (12..30, c)], 6, vec![b, c]),
        (None, vec![(10..20, c)], 16, vec![c]),
        (None, vec![], 30, vec![]),
    ] {
        let mut overloads = Overloads::default();
        for (time, manager) in &times {
            overloads.record(at(time.start)..at(time.end), [*manager].into());
        }
        let silence = Silence { time: at(10)..at(40), session };

        assert_eq!(overloads.counted_silence(&silence).as_secs(), counted, "{session:?} {times:?}");
        assert_eq!(Vec::from_iter(overloads.causes(&silence)), causes, "{session:?} {times:?}");
    }
}

/// Three managers, of which the first leads, and a worker that falls silent.
#[derive(Debug)]
struct Model {
    session: usize,
    /// A follower that dies when the worker falls silent.
    dead: Option<usize>,
    /// The seconds in which each manager is overloaded.
    overloads: [Range<u64>; 3],
}

impl Model {
    fn new(seed: u64) -> Self {
        let random = |key: u64, limit: u64| {
            let mut hasher = DefaultHasher::new();
            (seed, key).hash(&mut hasher);
            hasher.finish() % limit
        };
        let overloads = [1, 2, 3].map(|key| random(key, 16)..random(key + 3, 80) * random(key + 6, 2));
        Self { session: random(0, 3) as usize, dead: None, overloads }
    }

    /// Returns when a healthy worker is heard again at the latest. It keeps its session for two seconds of overload, and then
    /// always chooses an overloaded manager if there is one.
    fn reconnected_at(&self) -> u64 {
        let is_blocked = |second: u64| {
            let has_session = self.dead.is_none() && second < SILENT_FROM + 2;
            let is_needed = |index: usize| !has_session || index == 0 || index == self.session;
            (0..3).any(|index| is_needed(index) && self.overloads[index].contains(&second))
        };
        let blocked = (SILENT_FROM..99).take_while(|second| is_blocked(*second)).count() as u64;
        let detection = if self.dead.is_some() { 4 } else { 0 };
        SILENT_FROM + 1 + detection + blocked + blocked.min(SessionTiming::BACKOFF_MAX.as_secs())
    }

    /// Returns the second in which the leader marks the silent worker down.
    fn down_at(&self) -> Option<u64> {
        let view = notation::parse("node a manager | node b manager | node c manager | node w");
        let (nodes, managers) = (["a", "b", "c"].map(|name| notation::node(name).id), managers());
        let worker = notation::node("w").id;
        let mut liveness = Liveness::new(at(0));
        (1..99).find(|&second| {
            let live = (0..3).filter(|index| second <= SILENT_FROM || self.dead != Some(*index));
            let of_worker = (second <= SILENT_FROM).then_some((worker, self.session));
            for (node, session) in live.map(|index: usize| (nodes[index], index)).chain(of_worker) {
                liveness.record_heartbeat(node, at(second));
                liveness.set_session(node, managers[session]);
            }
            let overloaded =
                managers.iter().zip(&self.overloads).filter(|(_, time)| time.contains(&(second - 1)));
            liveness.record_overload(
                at(second - 1)..at(second),
                overloaded.map(|(manager, _)| *manager).collect(),
            );
            let changes = liveness.changes(&view, at(second));
            changes
                .iter()
                .any(|change| matches!(change, Change::Put(Object::Node(node)) if node.id == worker))
        })
    }
}

#[test]
fn healthy_node_is_heard_before_it_would_be_down() {
    for seed in 0..300 {
        let mut model = Model::new(seed);
        if seed >= 200 && model.session != 0 {
            model.dead = Some(model.session);
            model.overloads[model.session] = 0..0;
        }

        assert!(model.down_at().unwrap() > model.reconnected_at(), "{model:?}");
    }
}

#[test]
fn dead_node_of_a_healthy_manager_is_down_on_time() {
    for seed in 0..300 {
        let mut model = Model::new(seed);
        for index in [0, model.session] {
            model.overloads[index].end = SILENT_FROM;
        }

        assert_eq!(model.down_at(), Some(SILENT_FROM + 4), "{model:?}");
    }
}
