//! Nodes with volumes in memory, which report them to a manager.

use std::collections::BTreeMap;
use std::sync::Mutex;

use control::{
    BackupSource, CopyRemoval, CopyStatus, CopyTransfer, CutoverProgress, Error, ErrorKind, NewCopy,
    NodeVolumes, TransferRound, VolumeContainer,
};
use engine_json::container::VolumeSpace;
use model::{
    CopyAction, CopyState, CutoverStep, Node, NodeId, NodeVolume, TaskId, TaskVolume, VolumeBinding, VolumeId,
};
use store::{Change, View};
use testkit::notation::id_bits;
use tokio::sync::Notify;

use crate::support::Cluster;

/// The name of the only volume.
pub const NAME: &str = "data";

pub fn id(name: &str) -> NodeId {
    NodeId::from_bits(id_bits(name))
}

/// A cluster whose nodes have copies of the volume.
pub struct Nodes {
    pub cluster: Cluster,
    /// The copies, each with its content.
    copies: Mutex<BTreeMap<NodeId, (CopyStatus, String)>>,
    /// The names of all calls.
    pub calls: Mutex<Vec<&'static str>>,
    /// The number of the call that waits for `resume` after it has taken effect.
    pub pause_at: Mutex<Option<usize>>,
    /// The number of the call from which all fail after they have taken effect.
    pub fails_from: Mutex<Option<usize>>,
    /// The time until which a reader prevents removals.
    pub read_until: Mutex<Option<tokio::time::Instant>>,
    /// The node that has no image after this number of precopy rounds.
    pub lacks_image: Mutex<Option<(NodeId, usize)>>,
    /// The nodes that have received the image. It fills the disk of the node `small`.
    image_holders: Mutex<Vec<NodeId>>,
    pub paused: Notify,
    pub resume: Notify,
}

impl Nodes {
    /// Creates a cluster from its notation. The content of each copy is the name of its node.
    pub async fn new(words: &str) -> Self {
        Self::in_cluster(Cluster::new().await, words).await
    }

    pub async fn in_cluster(cluster: Cluster, words: &str) -> Self {
        cluster.propose_notation(words).await;
        let nodes = Self {
            cluster,
            copies: Mutex::default(),
            calls: Mutex::default(),
            pause_at: Mutex::default(),
            fails_from: Mutex::default(),
            read_until: Mutex::default(),
            lacks_image: Mutex::default(),
            image_holders: Mutex::default(),
            paused: Notify::new(),
            resume: Notify::new(),
        };
        for node in nodes.cluster.view().nodes() {
            if node.has_volume(NAME) {
                nodes.insert(node.id, VolumeId::from_bits(node.id.bits()), node.name());
            }
            nodes.report(node.id).await;
        }
        nodes
    }

    fn insert(&self, node: NodeId, id: VolumeId, content: String) {
        let status = CopyStatus { id, generation: String::new(), has_mount_options: false };
        self.copies.lock().unwrap().insert(node, (status, content));
    }

    /// Replaces the copy of a node with another one.
    pub async fn replace(&self, node: &str, content: &str) {
        self.insert(id(node), VolumeId::from_bits(id_bits(content)), content.into());
        self.report(id(node)).await;
    }

    pub async fn lose(&self, node: &str) {
        self.copies.lock().unwrap().remove(&id(node));
        self.report(id(node)).await;
    }

    pub fn write(&self, node: &str, content: &str) {
        let mut copies = self.copies.lock().unwrap();
        let copy = copies.get_mut(&id(node)).unwrap();
        (copy.0.generation, copy.1) = (content.into(), content.into());
    }

    async fn report(&self, id: NodeId) {
        let copy = self.copy_of(id).map(|(status, _)| status.id);
        let volume = copy.map(|id| NodeVolume { id: Some(id), ..NodeVolume::named(NAME) });
        self.change_node(id, |node| {
            let description =
                node.description.get_or_insert_with(|| testkit::notation::node("m").description.unwrap());
            description.volumes.volumes = Vec::from_iter(volume.clone());
        })
        .await;
    }

    pub async fn change_node(&self, id: NodeId, change: impl Fn(&mut Node)) {
        let decide = |view: &View| {
            let mut node = (**view.node(id).unwrap()).clone();
            change(&mut node);
            Ok::<_, Error>(vec![Change::Put(node.into())])
        };
        self.cluster.control.proposer().update(decide).await.unwrap();
    }

    fn copy_of(&self, node: NodeId) -> Option<(CopyStatus, String)> {
        self.copies.lock().unwrap().get(&node).cloned()
    }

    pub fn binding(&self) -> Option<VolumeBinding> {
        self.cluster.view().volume_binding(NAME).map(|binding| (**binding).clone())
    }

    /// Binds a slot of the service `db` and the tasks of a node to its copy, as the scheduler does.
    pub async fn place(&self, slot: u32, node: &str) {
        let volume = self.copy_of(id(node)).map(|(status, _)| status.id);
        let view = self.cluster.view();
        let mut binding = self.binding().unwrap_or_else(|| VolumeBinding::new(NAME));
        binding.last_task = Some(model::TaskId::from_bits(view.index().into()));
        let copy = binding.copies.entry(id(node)).or_default();
        copy.state = CopyState::Created(volume);
        copy.replicas.entry("db".into()).or_default().insert(slot);
        let volumes = Box::new([TaskVolume { name: NAME.into(), id: volume }]);
        let tasks = view.tasks_on_node(id(node));
        let tasks = tasks
            .map(|task| Change::Put(model::Task { volumes: volumes.clone(), ..(**task).clone() }.into()));
        self.cluster.put(tasks.chain([Change::Put(binding.into())]).collect()).await;
    }

    /// Returns the copies as `NODE=CONTENT`, with the replicas that are bound to exactly that copy.
    pub fn describe(&self) -> String {
        let (view, binding) = (self.cluster.view(), self.binding());
        let describe = |(node, (status, content)): (&NodeId, &(CopyStatus, String))| {
            let bound = binding.iter().filter_map(|binding| binding.copies.get(node));
            let bound = bound.filter(|copy| copy.state.id() == Some(status.id));
            let replicas: String =
                bound.flat_map(|copy| copy.replica_names()).map(|name| " ".to_owned() + &name).collect();
            format!("{}={content}{replicas}", view.node(*node).map_or("removed".into(), |node| node.name()))
        };
        self.copies.lock().unwrap().iter().map(describe).collect::<Vec<_>>().join(" | ")
    }

    async fn finish<T>(&self, call: &'static str, result: T) -> Result<T, Error> {
        let number = {
            let mut calls = self.calls.lock().unwrap();
            calls.push(call);
            calls.len() - 1
        };
        if *self.pause_at.lock().unwrap() == Some(number) {
            self.paused.notify_one();
            self.resume.notified().await;
        }
        if self.fails_from.lock().unwrap().is_some_and(|first| number >= first) {
            return Err(Error::new(ErrorKind::Invalid, "the node has failed"));
        }
        Ok(result)
    }
}

#[async_trait::async_trait]
impl NodeVolumes for Nodes {
    async fn status(&self, node: NodeId, _name: &str) -> Result<Option<CopyStatus>, Error> {
        self.finish("status", self.copy_of(node).map(|(status, _)| status)).await
    }

    async fn space(&self, node: NodeId, _names: &[String]) -> VolumeSpace {
        let is_full = node == id("small") && self.image_holders.lock().unwrap().contains(&node);
        VolumeSpace {
            free_bytes: is_full.then_some(0),
            used_bytes: [(NAME.to_owned(), 1)].into(),
            is_encrypted: false,
        }
    }

    async fn ensure_images(
        &self,
        _: &str,
        route: control::Transfer,
        _: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        let rounds = self.calls.lock().unwrap().iter().filter(|call| **call == "precopy").count();
        if *self.lacks_image.lock().unwrap() == Some((route.target, rounds)) {
            return Err(Error::new(ErrorKind::FailedPrecondition, "no image"));
        }
        self.image_holders.lock().unwrap().push(route.target);
        Ok(())
    }

    async fn containers(&self, _node: NodeId, _name: &str) -> Result<Vec<VolumeContainer>, Error> {
        self.finish("containers", Vec::new()).await
    }

    async fn remove_container(&self, _node: NodeId, id: &str) -> Result<(), Error> {
        Err(Error::not_found("container", id))
    }

    async fn transfer(
        &self,
        CopyTransfer { name, route, new_id, .. }: &CopyTransfer,
        round: TransferRound,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        progress(CutoverStep::new(name, "copying"));
        if round != TransferRound::Last {
            return self.finish("precopy", ()).await;
        }
        let (_, content) = self.copy_of(route.source).ok_or_else(|| Error::not_found("volume", name))?;
        self.finish("export", ()).await?;
        if self.copy_of(route.target).is_some() {
            return Err(Error::new(ErrorKind::AlreadyExists, "the volume exists"));
        }
        self.insert(route.target, *new_id, content);
        self.report(route.target).await;
        self.finish("import", ()).await
    }

    async fn cancel_transfer(&self, _transfer: &CopyTransfer) {}

    async fn adopt(&self, _: NodeId, _: &str, _: VolumeId, adoption: &model::Adoption) -> Result<(), Error> {
        Err(Error::not_found("path", &adoption.path))
    }

    async fn change_copy(&self, _: NodeId, name: &str, _: VolumeId, _: CopyAction) -> Result<(), Error> {
        Err(Error::not_found("inactive copy", name))
    }

    async fn remove(&self, node: NodeId, _name: &str, expected: &CopyStatus) -> Result<CopyRemoval, Error> {
        self.finish("before remove", ()).await?;
        if self.read_until.lock().unwrap().is_some_and(|end| tokio::time::Instant::now() < end) {
            return Ok(CopyRemoval::Refused);
        }
        match self.copy_of(node).filter(|(status, _)| status.id == expected.id) {
            Some((status, _)) if status != *expected => return Ok(CopyRemoval::Refused),
            Some(_) => drop(self.copies.lock().unwrap().remove(&node)),
            None => {}
        }
        self.report(node).await;
        self.finish("remove", CopyRemoval::Removed).await
    }
}

/// The cluster has no backups.
#[async_trait::async_trait]
impl BackupSource for Nodes {
    async fn create(&self, copy: NewCopy<'_>, _: &str, _: CutoverProgress<'_>) -> Result<(), Error> {
        Err(Error::not_found("backup", copy.backup))
    }

    async fn load(&self, copy: NewCopy<'_>, _: TaskId, _: CutoverProgress<'_>) -> Result<(), Error> {
        Err(Error::not_found("backup", copy.backup))
    }

    async fn restore_images(&self, backup: &str, _: CutoverProgress<'_>) -> Result<(), Error> {
        Err(Error::not_found("backup", backup))
    }

    async fn read_state(&self, backup: &str) -> Result<View, Error> {
        Err(Error::not_found("backup", backup))
    }
}
