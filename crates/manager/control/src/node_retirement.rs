//! The plan for the data of a node that leaves the cluster for good.
//!
//! It depends only on the present state, so that an interrupted retirement continues with a new plan.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use engine_json::{RetirementPlan, VolumeMove, VolumeTakeover};
use model::{DrainMode, Node, NodeId, NodeState, NodeVolume, Role, Timestamp};
use orchestrator::Copies;
use safety::{VolumeCopy, VolumeCopyStatus, volume_copies, volume_release};
use store::{Change, View};

use crate::cutover::group::Group;
use crate::cutover::move_plan::lack_of_room;
use crate::{Control, Error, PlacedCopy, Takeover, find, node, node_drain};

/// The plan for a node, without the effects of its drain.
pub struct Retirement {
    pub node: NodeId,
    pub plan: RetirementPlan,
    /// The state after the moves, in which the node is drained but still has its tasks.
    pub view: View,
}

/// What a plan depends on besides the state.
pub struct RetirementOptions {
    pub drain_mode: DrainMode,
    /// The node's volumes that standalone containers mount, each with the name of one of these. They cannot move.
    pub standalone_volumes: BTreeMap<String, String>,
    pub space: RetirementSpace,
    /// The standbys that may take over from the node.
    pub takeovers: Vec<Takeover>,
}

/// The disk space that nodes have told.
#[derive(Debug, Clone, Default)]
pub struct RetirementSpace {
    /// The sizes of the node's volumes, by their names.
    pub used_bytes: BTreeMap<String, u64>,
    /// The free space of the other nodes.
    pub free_bytes: BTreeMap<NodeId, u64>,
}

impl Control {
    /// Plans the retirement of a node. It is refused if the other managers would have no quorum.
    pub async fn plan_retirement(
        &self,
        name: &str,
        options: &RetirementOptions,
    ) -> Result<Retirement, Error> {
        let view = self.linearizable_view().await?;
        let node = find::node(&view, name)?;
        node::check_demotion(&view, &self.proposer.status().members, node.id)?;
        plan(&view, node, options, (self.clock)())
    }

    /// Returns the id of a node that may leave, since it is no Raft member.
    pub async fn find_leaving_node(&self, name: &str) -> Result<NodeId, Error> {
        let view = self.linearizable_view().await?;
        let node = find::node(&view, name)?;
        node::check_not_member(&view, &self.proposer.status().members, node)?;
        Ok(node.id)
    }
}

fn plan(view: &View, node: &Node, options: &RetirementOptions, now: Timestamp) -> Result<Retirement, Error> {
    let mut retirement = Retirement { node: node.id, plan: RetirementPlan::default(), view: view.clone() };
    let (copies, mut space) = (volume_copies(view), options.space.clone());
    for copy in copies.iter().filter(|copy| copy.node.id == node.id) {
        let (name, is_up) = (copy.name, node.status.state != NodeState::Down);
        if let Some(container) = options.standalone_volumes.get(name) {
            let text = format!("volume {name} stays on the host, since the container {container} mounts it");
            if copy.status == VolumeCopyStatus::Bound {
                retirement.plan.losses.push(format!("{text}: remove that container first"));
            } else {
                retirement.plan.warnings.push(text);
            }
        } else if is_up && must_move(copy, &copies) {
            retirement.add_move(name, &mut space, now)?;
        } else if let Some(user) = only_copy_user(copy, &copies).filter(|_| is_up) {
            retirement.plan.losses.push(format!(
                "only this node has volume {name}, and {user} would start without it elsewhere: before you change \
                 its constraints, drain the node, and run `drover volume move` for each of its volumes"
            ));
        } else if matches!(copy.status, VolumeCopyStatus::Unbound | VolumeCopyStatus::UnfinishedMove) {
            let warning = match copy.replicas.first() {
                Some(user) => {
                    format!("volume {name} stays on the host, with what {user} has written on this node")
                }
                None => format!("volume {name} stays on the host, and no replica is bound to it"),
            };
            retirement.plan.warnings.push(warning);
        }
    }
    for takeover in &options.takeovers {
        retirement.add_takeover(takeover, now)?;
    }
    retirement.add_remaining_data();
    retirement.add_images();
    retirement.plan.waiting.extend(unfinished_operations(view, node));
    retirement.plan.warnings.extend(two_managers_warning(view, node));
    let drain = node_drain::drain_changes(&retirement.view, &node.id.to_string(), options.drain_mode, None)?;
    retirement.apply(drain, now)?;
    Ok(retirement)
}

/// Plans the moves of a drain: those of the volumes whose standby is on a node that accepts them.
pub fn plan_standby_moves(view: View, node: NodeId, now: Timestamp) -> Result<Retirement, Error> {
    let mut copies = PlacedCopy::all(&view);
    copies.retain(|copy| copy.node == node && view.is_node_up(node));
    let mut drain = Retirement { node, plan: RetirementPlan::default(), view };
    for copy in copies {
        let Some(target) = drain.view.usable_standby(&copy.name, node).map(|it| it.node.to_string()) else {
            continue;
        };
        let mut trial = Retirement { node, plan: RetirementPlan::default(), view: drain.view.clone() };
        trial.add_move(&copy.name, &mut RetirementSpace::default(), now)?;
        if let Some(planned) = trial.plan.moves.pop().filter(|planned| planned.node_id == target) {
            drain.plan.moves.push(VolumeMove { fallbacks: Vec::new(), ..planned });
            drain.view = trial.view;
        }
    }
    Ok(drain)
}

/// Returns `true` for a bound copy, and for the only copy of files that no service uses. The unbound volume of a
/// running service is one that each node has for itself.
fn must_move(copy: &VolumeCopy<'_>, all: &[VolumeCopy<'_>]) -> bool {
    let mut namesakes = all.iter().filter(|other| other.name == copy.name);
    let is_substitute = |other: &VolumeCopy<'_>| {
        other.node.id != copy.node.id
            && other.node.status.state != NodeState::Down
            && other.status != VolumeCopyStatus::Empty
    };
    match copy.status {
        VolumeCopyStatus::Bound => true,
        VolumeCopyStatus::Unbound => {
            !namesakes.any(|other| !other.replicas.is_empty() || is_substitute(other))
        }
        VolumeCopyStatus::Pending
        | VolumeCopyStatus::Lost
        | VolumeCopyStatus::Empty
        | VolumeCopyStatus::UnfinishedMove
        | VolumeCopyStatus::MountOptions => false,
    }
}

/// Returns the replica that uses an unbound volume which no other node has, as a global service with a constraint does.
fn only_copy_user(copy: &VolumeCopy<'_>, all: &[VolumeCopy<'_>]) -> Option<String> {
    let is_only = all.iter().all(|other| other.name != copy.name || other.node.id == copy.node.id);
    copy.replicas
        .first()
        .filter(|_| is_only && copy.status == VolumeCopyStatus::Unbound)
        .map(ToString::to_string)
}

impl Retirement {
    fn source(&self) -> &Node {
        self.view.node(self.node).expect("no planned change removes the node")
    }

    fn apply(&mut self, changes: Vec<Change>, now: Timestamp) -> Result<(), Error> {
        Ok(self.view.apply(self.view.index() + 1, now, changes)?)
    }

    /// Moves a volume with the other volumes of its replicas, and deducts them from the free space of their new node.
    fn add_move(&mut self, name: &str, space: &mut RetirementSpace, now: Timestamp) -> Result<(), Error> {
        let mut group = Group::of(&self.view, name, self.node);
        group.names.insert(name.to_owned());
        // An earlier move has taken them along, or one is lost or a host directory.
        if !group.names.iter().all(|name| self.source().has_volume(name)) {
            return Ok(());
        }
        let mut refusals = group.refusals(&self.view, now);
        let needed_bytes: u64 = group.names.iter().filter_map(|name| space.used_bytes.get(name)).sum();
        for (node, free_bytes) in &space.free_bytes {
            if let Some(reason) = lack_of_room(&self.view, *node, needed_bytes, Some(*free_bytes)) {
                refusals.entry(*node).or_insert(reason);
            }
        }
        let candidates = ranked_destinations(&self.view, self.source(), &group);
        let mut accepting = candidates.iter().filter(|node| !refusals.contains_key(&node.id));
        let Some(target) = accepting.next() else {
            let reason = candidates.first().map_or(NO_DESTINATION, |node| &refusals[&node.id]);
            self.plan.losses.push(format!("volume {name} cannot move: {reason}"));
            return Ok(());
        };
        space.free_bytes.entry(target.id).and_modify(|free_bytes| *free_bytes -= needed_bytes);
        let changes = move_changes(&self.view, &group.names, self.source(), target);
        self.plan.moves.push(VolumeMove {
            volume: name.to_owned(),
            other_volumes: group.names.into_iter().filter(|other| other != name).collect(),
            node: target.name(),
            node_id: target.id.to_string(),
            fallbacks: accepting.take(FALLBACKS_MAX).map(|node| node.id.to_string()).collect(),
        });
        self.apply(changes, now)
    }

    /// Adds a takeover, which has the effect of a move on the rest of the plan.
    fn add_takeover(&mut self, takeover: &Takeover, now: Timestamp) -> Result<(), Error> {
        let names: BTreeSet<String> = takeover.instants.keys().cloned().collect();
        let Some((volume, target)) = names.first().zip(self.view.node(takeover.standby.node)) else {
            return Ok(());
        };
        let changes = move_changes(&self.view, &names, self.source(), target);
        let standby = takeover.describe(&self.view, now);
        self.plan.takeovers.push(VolumeTakeover { volume: volume.clone(), standby });
        self.plan.warnings.extend(takeover.former_host_note(&self.view));
        self.apply(changes, now)
    }

    /// Adds the bound data that no move takes along.
    fn add_remaining_data(&mut self) {
        self.plan.losses.extend(volume_release::describe(&self.view, self.source()));
        for copy in PlacedCopy::all(&self.view).into_iter().filter(|copy| copy.node == self.node) {
            if model::is_host_directory(&copy.name) && !self.view.is_directory_in_use(&copy.name, &copy.bound)
            {
                let directory = model::describe_binding(&copy.name);
                self.plan.warnings.push(format!("{directory} stays on the host, and no service uses it"));
            }
        }
    }

    /// Adds the images of services that neither another node nor an outside registry has.
    fn add_images(&mut self) {
        for image in self.view.kept_images().filter(|image| !image.is_in_registry) {
            let has_other_holder = image.holders().any(|id| id != self.node && self.view.is_node_up(id));
            if has_other_holder || image.holders().all(|id| id != self.node) {
                continue;
            }
            let (name, copies) = (&image.name, Copies::of(&self.view, image));
            if copies.is_copying && !copies.holders.is_empty() {
                self.plan.waiting.push(format!("a second copy of image {name}"));
            } else {
                let cause = copies.failure.map(|failure| format!(": {}", failure.describe(name)));
                self.plan.losses.push(format!("no other node has image {name}{}", cause.unwrap_or_default()));
            }
        }
    }
}

/// Each destination may take ten minutes to refuse an image.
const FALLBACKS_MAX: usize = 8;
const NO_DESTINATION: &str = "no other node is ready, active, and without a volume of this name";

/// Returns the nodes that can receive the volumes, the best one first.
fn ranked_destinations<'a>(view: &'a View, source: &Node, group: &Group) -> Vec<&'a Node> {
    // The next move replaces what an unfinished one has left.
    let is_leftover = |node: &Node, name: &str| {
        view.volume_binding(name).is_some_and(|binding| binding.obsolete.contains_key(&node.id))
    };
    let accepts = |node: &&Node| {
        node.id != source.id
            && scheduler::is_available(node)
            && group.names.iter().all(|name| node.volume(name).is_none() || is_leftover(node, name))
    };
    // Without services, nothing says which volumes a replica needs together. Those of a stack then stay together.
    let stack = group.names.first().and_then(|name| source.volume(name)?.stack());
    let is_related = |volume: &&NodeVolume| group.replicas.is_empty() && volume.stack() == stack;
    // A former copy follows its volume, so that one `volume revert` finds all copies of a restore.
    let original = group.names.first().and_then(|name| model::parse_inactive_name(name));
    let standby = group.names.iter().find_map(|name| view.usable_standby(name, source.id)).map(|it| it.node);
    let mut nodes: Vec<&Node> = view.nodes().map(|node| &**node).filter(accepts).collect();
    nodes.sort_by_cached_key(|node| {
        let volumes = || node.description.iter().flat_map(|description| description.volumes.local());
        let tasks = view.tasks_on_node(node.id).filter(|task| task.is_live()).count();
        let has_original = original.is_some_and(|(name, _)| node.has_volume(name));
        let related = volumes().filter(is_related).count();
        let has_standby = standby == Some(node.id);
        (node.has_disk_pressure(), Reverse((has_standby, has_original, related)), volumes().count(), tasks)
    });
    nodes
}

/// Returns the changes of the bindings, and of the volumes that both nodes would report after a move.
fn move_changes(view: &View, names: &BTreeSet<String>, source: &Node, target: &Node) -> Vec<Change> {
    let mut changes = Vec::new();
    for binding in names.iter().filter_map(|name| view.volume_binding(name)) {
        let Some(copy) = binding.copies.get(&source.id) else { continue };
        let mut binding = (**binding).clone();
        binding.rebind(source.id, target.id, copy.state);
        changes.push(Change::Put(binding.into()));
    }
    let moved = Vec::from_iter(names.iter().filter_map(|name| source.volume(name)).cloned());
    for (mut node, added) in [(source.clone(), Vec::new()), (target.clone(), moved)] {
        if let Some(description) = &mut node.description {
            let volumes = &mut description.volumes.volumes;
            volumes.retain(|volume| !names.contains(&volume.name));
            volumes.extend(added);
            volumes.sort_by(|a, b| a.name.cmp(&b.name));
        }
        changes.push(Change::Put(node.into()));
    }
    changes
}

/// Describes the moves and restores of the node's volumes, which continue after an interrupted command.
fn unfinished_operations(view: &View, node: &Node) -> Vec<String> {
    let unfinished = view.volume_operations().filter(|operation| operation.outcome.is_none());
    let names = unfinished.flat_map(|operation| operation.action.volume_names());
    names
        .filter(|name| node.has_volume(name))
        .map(|name| format!("the move or restore of volume {name}"))
        .collect()
}

fn two_managers_warning(view: &View, node: &Node) -> Option<String> {
    let others = view.nodes().filter(|other| other.id != node.id && other.spec.role == Role::Manager);
    (node.spec.role == Role::Manager && others.count() == 2).then(|| {
        "two managers remain, so the failure of either loses the quorum; promote or add a third one"
            .to_owned()
    })
}

#[cfg(test)]
mod tests {
    use model::{KeeperState, KeptImage};
    use testkit::notation::{self, NOW, parse};

    use super::*;
    use crate::takeover::tests::{plan as planned_takeover, with_standby};

    const DATABASE: &str = "bound data a:x=db.1 | db volume=data : 1→a running";

    /// Returns a line for each part of the plan for the node `a`.
    fn describe(view: &View) -> String {
        let standalone_volumes = [("tool".to_owned(), "box".to_owned())].into();
        // Only the volumes `big` and `huge` have sizes, and only the nodes `small` and `tiny` are short of space.
        let space = RetirementSpace {
            used_bytes: [("big".to_owned(), 40), ("huge".to_owned(), 50)].into(),
            free_bytes: [(notation::node("tiny").id, 20), (notation::node("small").id, 60)].into(),
        };
        let options = RetirementOptions {
            drain_mode: DrainMode::Graceful,
            standalone_volumes,
            space,
            takeovers: Vec::new(),
        };
        let plan = plan(view, view.node(notation::node("a").id).unwrap(), &options, NOW).unwrap().plan;
        let moves =
            plan.moves.iter().map(|it| format!("{} {:?} to {}", it.volume, it.other_volumes, it.node));
        let parts = [("wait", plan.waiting), ("loss", plan.losses), ("warning", plan.warnings)];
        let texts =
            parts.iter().flat_map(|(kind, lines)| lines.iter().map(move |it| format!("{kind}: {it}")));
        moves.chain(texts).collect::<Vec<_>>().join("\n")
    }

    #[track_caller]
    fn assert_lines_start_with(view: &View, expected: &[&str]) {
        let text = describe(view);
        assert_eq!(text.lines().count(), expected.len(), "{expected:?}:\n{text}");
        assert!(
            text.lines().zip(expected).all(|(line, start)| line.starts_with(start)),
            "{expected:?}:\n{text}"
        );
    }

    #[test]
    fn volumes_move_to_a_node_that_accepts_them_and_their_replicas() {
        for (cluster, expected) in [
            ("node a | node b", &[][..]),
            (&format!("node a volume=data:x | node b | {DATABASE}"), &["data [] to b"]),
            (&format!("node a drain volume=data:x | node b drain | node c | {DATABASE}"), &["data [] to c"]),
            (
                &format!("node a volume=data:x | node b empty=data | node c volume=z | {DATABASE}"),
                &["data [] to c"],
            ),
            (
                "node a volume=data:x volume=log:y | node b | bound data a:x=db.1 | bound log a:y=db.1 \
                 | db volume=data volume=log : 1→a running",
                &["data [\"log\"] to b"],
            ),
            // Services are spread, whereas the volumes of a removed one stay together.
            (
                &format!(
                    "node a volume=data:x volume=log:y | node b | node c | {DATABASE} | web : 1→c running \
                     | bound log a:y=logs.1 | logs volume=log : 1→a running"
                ),
                &["data [] to b", "log [] to c"],
            ),
            (
                "node a volume=data:x volume=log:y | node b | node c | web : 1→c running \
                 | bound data a:x=db.1 | bound log a:y=db.1",
                &["data [] to b", "log [] to b"],
            ),
            ("node a volume=old empty=new | node b", &["old [] to b"]),
            ("node a volume=old | node b down volume=old | node c", &["old [] to c"]),
        ] {
            assert_lines_start_with(&parse(cluster), expected);
        }
    }

    #[test]
    fn volumes_move_to_a_node_with_room_for_all_that_it_gets() {
        for (cluster, expected) in [
            ("node a volume=big | node tiny | node c empty=y empty=z", &["big [] to c"][..]),
            ("node a volume=big | node tiny", &["loss: volume big cannot move: node tiny has room for 20B"]),
            (
                "node a volume=big volume=huge | node small",
                &["big [] to small", "loss: volume huge cannot move: node small has room for 20B"],
            ),
        ] {
            assert_lines_start_with(&parse(cluster), expected);
        }
    }

    #[test]
    fn move_has_up_to_eight_fallbacks_that_accept_it() {
        let many: String = (0..10).map(|number| format!(" | node n{number}")).collect();
        for (others, expected) in [("", 0), (" | node c | node d drain | node tiny", 1), (many.as_str(), 8)] {
            let view = parse(&format!("node a volume=big | node b{others}"));
            let space = RetirementSpace {
                used_bytes: [("big".to_owned(), 40)].into(),
                free_bytes: [(notation::node("tiny").id, 20)].into(),
            };
            let options = RetirementOptions {
                drain_mode: DrainMode::Graceful,
                standalone_volumes: BTreeMap::new(),
                space,
                takeovers: Vec::new(),
            };

            let moves =
                plan(&view, view.node(notation::node("a").id).unwrap(), &options, NOW).unwrap().plan.moves;

            assert_eq!(moves[0].fallbacks.len(), expected, "{others}");
            assert!(!moves[0].fallbacks.contains(&moves[0].node_id), "{others}");
        }
    }

    #[test]
    fn data_that_stays_is_a_loss_unless_nothing_needs_it() {
        let (stays, bound) = ("warning: volume data stays", "loss: volume data has the data of db.1");
        for (cluster, expected) in [
            (format!("node a down volume=data:x | node b | {DATABASE}").as_str(), &[bound][..]),
            ("node a down volume=data:x | node b | bound data a:x=db.1", &[bound]),
            (&format!("node a | node b | {DATABASE}"), &[bound]),
            (
                &format!("node a volume=data:x | node b drain | {DATABASE}"),
                &["loss: volume data cannot move: no other node", bound],
            ),
            (
                "node a volume=data:x | node b | bound data a:x=db.1 \
                 | db volume=data where=node.hostname==a : 1→a running",
                &["loss: volume data cannot move: service db cannot run on node b", bound],
            ),
            (
                "node a | node b | bound /srv a:x=db.1 | db bind=/srv drover.host_directories=/srv : 1→a running",
                &["loss: directory /srv has the data of db.1"],
            ),
            ("node a | node b | bound /srv a:x=db.1", &["warning: directory /srv stays"]),
            ("node a volume=data | node b empty=data", &["loss: volume data cannot move"]),
            ("node a volume=data | node b volume=data", &[stays]),
            ("node a down volume=data | node b", &[stays]),
            ("node a volume=data | node b empty=data | logs global volume=data : 0→a running", &[stays]),
            (
                "node a volume=data | node b | logs global volume=data : 0→a running",
                &["loss: only this node has volume data, and logs would start without it"],
            ),
            (
                "node a volume=tool | node b",
                &["warning: volume tool stays on the host, since the container box"],
            ),
        ] {
            assert_lines_start_with(&parse(cluster), expected);
        }
    }

    #[test]
    fn only_copy_of_an_image_is_awaited_while_it_can_be_copied() {
        let (wait, loss) = ("wait: a second copy of image", "loss: no other node has image");
        for (nodes, other, is_in_registry, expected) in [
            ("node a | node b", KeeperState::Held, false, &[][..]),
            ("node a | node b", KeeperState::Wanted, false, &[wait]),
            ("node a | node b down", KeeperState::Held, false, &[loss]),
            ("node a down | node b", KeeperState::Wanted, false, &[loss]),
            ("node a down | node b", KeeperState::Wanted, true, &[]),
        ] {
            let mut view = parse(&format!("{nodes} | web x0"));
            let service = view.service_by_name("web").unwrap();
            let mut image = KeptImage::new(&service.spec.task.container.image, service.id).unwrap();
            image.keepers =
                [(notation::node("a").id, KeeperState::Held), (notation::node("b").id, other)].into();
            image.is_in_registry = is_in_registry;
            view.apply_unchecked(&Change::Put(image.into()));

            assert_lines_start_with(&view, expected);
        }
    }

    #[test]
    fn retirement_prefers_the_node_of_the_standby_and_a_drain_moves_only_there() {
        for (nodes, retired, drained) in [
            ("node a volume=data:x | node b | node s volume=z", "data [] to s", &["s"][..]),
            ("node a volume=data:x | node b | node s drain", "data [] to b", &[]),
            ("node a volume=data:x | node b | node s down", "data [] to b", &[]),
        ] {
            let view = with_standby(nodes);
            assert_lines_start_with(&view, &[retired]);

            let moves = plan_standby_moves(view, notation::node("a").id, NOW).unwrap().plan.moves;

            assert_eq!(Vec::from_iter(moves.iter().map(|it| it.node.as_str())), drained, "{nodes}");
        }
    }

    #[test]
    fn volume_of_a_node_that_is_down_is_no_loss_if_its_standby_takes_over() {
        let view = with_standby("node a down volume=data:x | node s");
        let options = RetirementOptions {
            drain_mode: DrainMode::Graceful,
            standalone_volumes: BTreeMap::new(),
            space: RetirementSpace::default(),
            takeovers: Vec::from_iter(planned_takeover(&view, &[]).unwrap()),
        };

        let plan = plan(&view, view.node(notation::node("a").id).unwrap(), &options, NOW).unwrap().plan;

        assert_eq!(plan.takeovers[0].standby, "the standby on node s (data: 4 seconds old)");
        assert!(plan.losses.is_empty(), "{:?}", plan.losses);
    }

    #[test]
    fn two_remaining_managers_have_a_warning() {
        assert_lines_start_with(&parse("node a manager | node b manager"), &[]);
        assert_lines_start_with(&parse("node a | node b manager | node c manager"), &[]);
        assert_lines_start_with(
            &parse("node a manager | node b manager | node c manager"),
            &["warning: two"],
        );
    }
}
