//! Decides which project volumes adopt the data that a node has at their source.
//!
//! Such data is adopted, or the deployment is refused: it is never ignored, and never merged into a volume. A node's *own
//! checkout* is the very directory from which the client deploys.

use std::collections::BTreeSet;
use std::path::Path;

use engine_json::{
    FileAction, GitStatus, LocalData, NodePaths, PathKind, PlannedAdoption, Risk, RiskFinding,
};
use model::FormatVersion;

use super::conversion::{Converter, VolumeRoot};
use super::facts::{Source, lacks, status};
use super::host_directories::bound_nodes;
use super::nodes::node_names;
use super::volume_source::VolumeSource;

/// What is known about a volume whose source is in a node's own checkout.
struct CheckoutState<'a> {
    data: &'a LocalData,
    is_new: bool,
    /// Set if the user wants volumes that have diverged replaced.
    replaces: bool,
    /// Set if all its services can run on that node.
    can_run: bool,
    /// The time at which it has adopted this path.
    adopted_at: Option<i64>,
    /// Set if the checkout has data that a delivery does not bring.
    lacks_files: bool,
    /// Set if the volume has a database.
    keeps_database: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    /// The files arrive as from any other computer.
    Deliver,
    Adopt,
    /// The database is on a node that cannot run its service.
    WrongNode,
    /// The volume lacks data of the checkout.
    Diverged,
    /// Each has data that the other lacks, and the checkout has no database to replace that of the volume.
    Incomplete,
}

fn decide(state: &CheckoutState<'_>) -> Action {
    let CheckoutState { data, is_new, replaces, can_run, adopted_at, lacks_files, keeps_database } = *state;
    let has_database = data.database_changed_at.is_some();
    let has_data = has_database || data.has_files && can_run;
    let has_diverged = lacks_files || data.database_changed_at > adopted_at;
    let needs_data = has_data && (is_new || has_diverged);
    if !needs_data {
        Action::Deliver
    } else if !is_new && keeps_database && !has_database {
        Action::Incomplete
    } else if !is_new && !replaces {
        Action::Diverged
    } else if can_run {
        Action::Adopt
    } else {
        Action::WrongNode
    }
}

/// A database of the checkout may be a stale copy, also if it was started after the adoption.
fn remedy(action: Action, keeps_database: bool, adopt: &str) -> String {
    if action == Action::Incomplete {
        "to keep that data, copy it with `drover cp`; otherwise move it out of the project".to_owned()
    } else if keeps_database {
        format!(
            "the volume has its own database, which may have later writes: to keep that, move this data out of the \
             project; to run without those writes, and set the volume aside, run `{adopt}`"
        )
    } else {
        format!(
            "to run with that data, and set the volume aside, run `{adopt}`; otherwise move it out of the project"
        )
    }
}

impl<'p, 'a> Converter<'p, 'a> {
    /// Plans the adoptions. Returns `false` for a volume that gets no archive in this plan.
    pub(super) fn check_data(&mut self, root: &VolumeRoot<'_>) -> bool {
        let is_on_host = root.is_new || self.facts.running_host_path(root.source).is_some();
        if let Some(host) = root.former_host_path.as_deref().filter(|_| is_on_host)
            && let Some(node) = self.node_with_host_path(root.source, host)
        {
            self.adopt(root, node, host);
            return false;
        }
        let own = self.own_nodes(root.path, root.path);
        if let Some(node) = own.iter().find(|node| self.can_run(root, node)).or(own.first()) {
            return self.check_own_checkout(root, node);
        }
        let with_data =
            self.facts.nodes.iter().filter(|node| root.is_new && status(node, root.path).has_data);
        if let Some(nodes) = node_names(with_data) {
            let text = format!("it would start without the data at {} on {nodes}", root.path.display());
            let remedy = format!("to adopt that data, run `{}` in the checkout there", self.command(&[]));
            self.add_risk(root.source, RiskFinding::new(Risk::AbandonedData, text, remedy));
        }
        true
    }

    /// Returns the nodes on which a host path is the very directory or file that the client has at a source.
    pub(super) fn own_nodes(&self, source: &Path, host: &Path) -> Vec<&'p NodePaths> {
        let identity = self.planner.request.project.paths.get(source).and_then(|it| it.identity.as_ref());
        let nodes = self.facts.nodes.iter();
        nodes.filter(|node| identity.is_some() && status(node, host).identity.as_ref() == identity).collect()
    }

    /// Returns the path from which this plan fills a volume, and its node.
    pub(super) fn adopted_path(&self, volume: &str) -> Option<String> {
        let adoption = self.planner.output.adoptions.iter().find(|it| it.volume == volume)?;
        let node = self.facts.nodes.iter().find(|node| node.node_id == adoption.node_id)?;
        Some(format!("{} on node {}", format::escape::line(&adoption.path), node.node))
    }

    fn check_own_checkout(&mut self, root: &VolumeRoot<'_>, node: &NodePaths) -> bool {
        let project = &self.planner.request.project;
        let Some(data) = project.data.get(root.path) else {
            self.planner.queries.client.data.insert(root.path.to_owned());
            return false;
        };
        let binding = self.planner.view.volume_binding(&root.volume);
        let adoption =
            binding.and_then(|it| it.adoption.as_ref()).filter(|it| Path::new(&it.path) == root.path);
        let adopted_at = adoption.and_then(|it| it.completed_at).map(|time| time.0);
        let lacking = self.undelivered_data(root, adopted_at.is_some());
        let state = CheckoutState {
            data,
            is_new: root.is_new,
            replaces: project.replaces_volumes,
            can_run: self.can_run(root, node),
            adopted_at,
            lacks_files: !lacking.is_empty(),
            keeps_database: binding.is_some_and(|it| !it.databases.is_empty())
                || root.users.iter().any(|user| self.is_database(&user.mount.source)),
        };
        let (name, volume) = (self.facts.names.relative(root.path), &root.volume);
        match decide(&state) {
            Action::Deliver => {}
            Action::Adopt => {
                self.adopt(root, node, root.path);
                return false;
            }
            Action::WrongNode => {
                let text = format!(
                    "the database in {name} is on node {}, where its services cannot run: let them run there, and change \
                     the node afterwards with `drover volume move`",
                    node.node
                );
                self.refuse(root.source, &text);
                return false;
            }
            action @ (Action::Diverged | Action::Incomplete) => {
                let files = if lacking.is_empty() {
                    "a database".to_owned()
                } else {
                    format::abridged(lacking).join(", ")
                };
                let text =
                    format!("{name} on node {} has data that volume {volume} lacks ({files})", node.node);
                let remedy = remedy(action, state.keeps_database, &self.command(&["--adopt"]));
                self.add_risk(root.source, RiskFinding::new(Risk::AbandonedData, text, remedy));
            }
        }
        self.planner.queries.client.adopted.extend(adopted_at.map(|time| (root.path.to_owned(), time)));
        true
    }

    /// Returns the ignored files that a delivery would skip, and the mounts that are neither adopted nor packed. Files
    /// beside the compose file are those of the administrator.
    fn undelivered_data(&self, root: &VolumeRoot<'_>, is_adopted: bool) -> Vec<String> {
        let project = &self.planner.request.project;
        let Some(packed) = project.sources.iter().find(|it| it.query.path == root.path && !root.is_new)
        else {
            return Vec::new();
        };
        let files = packed.archive.iter().filter_map(|archive| project.files.get(archive)).flatten();
        let ignored: BTreeSet<&String> =
            files.filter(|it| it.git_status == Some(GitStatus::Ignored)).map(|it| &it.path).collect();
        let plans = self.planner.observed.deliveries.get(&root.volume).into_iter().flatten();
        let skipped = plans
            .flat_map(|plan| &plan.changes)
            .filter(|it| it.action == FileAction::Skip && ignored.contains(&it.path));
        let mut paths = BTreeSet::from_iter(skipped.map(|it| root.path.join(&it.path)));
        paths.retain(|path| !root.is_file && path.parent() != Some(project.dir.as_path()));
        for path in root.users.iter().map(|user| &user.mount.source).filter(|_| !is_adopted) {
            let is_omitted = packed.omission.iter().flat_map(|it| &it.paths).any(|it| path.starts_with(it));
            paths.extend((is_omitted || packed.error.is_some()).then(|| path.clone()));
        }
        paths.iter().map(|path| self.facts.names.relative(path)).collect()
    }

    /// Returns the node on which the stack has used a host path, unless none has that path.
    fn node_with_host_path(&mut self, source: &Source, host: &Path) -> Option<&'p NodePaths> {
        let (facts, mut ids) = (self.facts, bound_nodes(self.facts, host));
        if ids.is_empty() && facts.running_host_path(source).is_some() {
            ids.extend(facts.services.get(&source.mount.service).into_iter().flat_map(|it| &it.nodes));
        }
        let has_data = |node: &&NodePaths| {
            if ids.is_empty() {
                status(node, host).has_content
            } else {
                ids.contains(&node.node_id) && !lacks(node, host)
            }
        };
        let nodes: Vec<&NodePaths> = facts.nodes.iter().filter(has_data).collect();
        if nodes.len() > 1 {
            let (path, names) = (host.display().to_string(), node_names(nodes.iter().copied())?);
            let command = problem::command_line(["drover", "volume", "bind", &path, "NODE"]);
            self.refuse(
                source,
                &format!("{path} has data on {names}: choose the one to adopt with `{command}`"),
            );
        }
        nodes.first().copied()
    }

    /// Returns `true` if the services of a volume may run on a node, and have their other data there.
    fn can_run(&self, root: &VolumeRoot<'_>, node: &NodePaths) -> bool {
        let replaces = self.planner.request.project.replaces_volumes;
        let is_bound_elsewhere = |service: &String| {
            let copies = self.planner.view.volume_bindings().flat_map(|binding| &binding.copies);
            copies
                .filter(|(id, _)| id.to_string() != node.node_id)
                .any(|(_, it)| it.replicas.contains_key(service))
        };
        // Volumes that are replaced leave their node.
        node.available
            && root.users.iter().all(|source| {
                source.eligible.contains(&node.node_id)
                    && (replaces || !root.is_new || !is_bound_elsewhere(&source.mount.service))
            })
    }

    fn adopt(&mut self, root: &VolumeRoot<'_>, node: &NodePaths, path: &Path) {
        let expected = if root.is_file { PathKind::File } else { PathKind::Directory };
        let kind = status(node, path).kind;
        let obstacle = if self.planner.view.format() < FormatVersion::V7 {
            "before the active format of the cluster is 7: `drover info` shows what that waits for"
        } else if kind == PathKind::Unknown {
            "while that node does not answer, nor by a user without a grant for the path"
        } else if kind != expected {
            "unless this checkout has the same kind of file there, a file or a directory"
        } else {
            self.volume_sources.insert(root.volume.clone(), VolumeSource::default());
            let (volume, node_id, path) =
                (root.volume.clone(), node.node_id.clone(), path.display().to_string());
            self.planner.output.adoptions.push(PlannedAdoption {
                volume,
                node_id,
                path,
                is_file: root.is_file,
            });
            return;
        };
        self.refuse(
            root.source,
            &format!("{} on node {} cannot be adopted {obstacle}", path.display(), node.node),
        );
    }

    fn command(&self, flags: &[&'a str]) -> String {
        let words = ["drover", "stack", "deploy"].into_iter().chain(flags.iter().copied());
        problem::command_line(words.chain([self.planner.stack]))
    }
}

#[cfg(test)]
mod tests {
    use super::Action::{Adopt, Deliver, Diverged, Incomplete, WrongNode};
    use super::*;

    #[test]
    fn first_remedy_keeps_the_database_of_the_volume() {
        for keeps_database in [false, true] {
            let text = remedy(Diverged, keeps_database, "--adopt");

            assert_eq!(text.find("move").unwrap() < text.find("--adopt").unwrap(), keeps_database, "{text}");
        }
    }

    #[test]
    fn data_of_an_own_checkout_is_neither_ignored_nor_merged() {
        for (words, expected) in [
            ("new", Deliver),
            ("new upload", Adopt),
            ("new database", Adopt),
            ("new upload drained", Deliver),
            ("new database drained", WrongNode),
            ("upload", Deliver),
            ("upload skipped", Diverged),
            ("upload skipped adopted-later", Diverged),
            ("upload skipped flag", Adopt),
            ("upload flag", Deliver),
            ("database flag adopted-later", Deliver),
            ("database flag adopted-earlier live", Adopt),
            ("upload skipped live", Incomplete),
            ("upload skipped live flag", Incomplete),
            ("database", Diverged),
            ("database drained", Diverged),
            ("database upload adopted-later", Deliver),
            ("database adopted-earlier", Diverged),
            ("new database adopted-earlier", Adopt),
        ] {
            let has = |word: &str| words.split(' ').any(|it| it == word);
            let data =
                LocalData { has_files: has("upload"), database_changed_at: has("database").then_some(2) };
            let state = CheckoutState {
                data: &data,
                is_new: has("new"),
                replaces: has("flag"),
                can_run: !has("drained"),
                adopted_at: has("adopted-earlier").then_some(1).or(has("adopted-later").then_some(3)),
                lacks_files: has("skipped"),
                keeps_database: has("live"),
            };

            assert_eq!(decide(&state), expected, "{words}");
        }
    }
}
