//! Clusters with standbys, for tests.

use std::time::Duration;

use model::{Meta, NodeId, Standby, StandbyCopy, StandbyId, VolumeId};
use store::{Change, View};
use testkit::notation::{NOW, id_bits, parse};

use crate::group::wanted;
use crate::observation::Observations;

/// A service that wants a standby.
pub(crate) const DB: &str = "db drover.standby=true volume=data";

/// Returns three nodes, of which `a` has the volume of [`DB`]. Clauses of `text` replace those for the same object.
pub(crate) fn cluster(text: &str, standbys: &str) -> View {
    let mut clauses = ["node a volume=data:x", "node b", "node c", DB, "bound data a:x=db.1"];
    for clause in text.split('|').map(str::trim).filter(|clause| !clause.is_empty()) {
        let length = if clause.starts_with("db") { 2 } else { 6 };
        *clauses.iter_mut().find(|other| other.starts_with(&clause[..length])).unwrap() = clause;
    }
    let mut view = parse(&clauses.join(" | "));
    for words in standbys.split(',').filter(|words| !words.is_empty()) {
        view.apply_unchecked(&Change::Put(standby(words).into()));
    }
    view
}

/// Parses `ID NODE [copying] [diverged] [restored] [discarded]`. The last two name another copy, and another volume.
pub(crate) fn standby(text: &str) -> Standby {
    let words = Vec::from_iter(text.split_whitespace());
    let name = if words.contains(&"discarded") { "other" } else { "data" };
    let source_id = VolumeId::from_bits(id_bits(if words.contains(&"restored") { "w" } else { "x" }));
    Standby {
        id: StandbyId::from_bits(id_bits(words[0])),
        meta: Meta::default(),
        source: NodeId::from_bits(id_bits("a")),
        node: NodeId::from_bits(id_bits(words[1])),
        volumes: [(name.to_owned(), StandbyCopy { source_id, id: VolumeId::from_bits(1) })].into(),
        completed_at: (!words.contains(&"copying")).then_some(NOW),
        is_diverged: words.contains(&"diverged"),
        failure: None,
    }
}

/// Returns the observations of a leader that has had this view for some seconds.
pub(crate) fn observe(view: &View, seconds: u64) -> Observations {
    let mut observed = Observations::default();
    for now in [NOW, NOW.plus(Duration::from_secs(seconds))] {
        observed.update(view, &wanted(view), now);
    }
    observed
}
