//! The handle for all networks that users created on this host.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine_json::{NetworkCreate, Time};
use network::{Bridge, Ipv4Net, Network};
use rand::RngCore;

use crate::definition::SubnetsInUse;
use crate::ipv6::Ipv6SubnetSources;
use crate::{Error, ErrorKind, NetworkDefinition, configuration, file};

/// The networks that users created on this host; clones share them.
#[derive(Clone)]
pub struct LocalNetworks {
    inner: Arc<Inner>,
}

struct Inner {
    dir: PathBuf,
    network: Network,
    all: Mutex<BTreeMap<String, Arc<NetworkDefinition>>>,
    /// Held while a network is created or removed.
    change_lock: tokio::sync::Mutex<()>,
}

impl LocalNetworks {
    /// Loads the networks stored in a directory and creates what is missing of them in the kernel. One that
    /// cannot be created is logged and stays listed, so that it can be removed.
    pub async fn open(dir: PathBuf, network: Network) -> Result<LocalNetworks, Error> {
        let read = file::read_all(&dir)
            .map_err(|error| Error::internal(&format!("read the networks in {}", dir.display()), &error))?;
        let mut desired = Vec::new();
        for definition in read.iter().filter(|definition| !definition.inspect.config_only) {
            match definition.to_local_network() {
                Ok(network) => desired.push(network),
                Err(error) => {
                    tracing::warn!(network = definition.inspect.name, %error, "cannot create a network")
                }
            }
        }
        for (id, error) in network.restore_locals(desired).await? {
            tracing::warn!(network = id, error = Error::from(error).to_string(), "cannot create a network");
        }
        let all = read.into_iter().map(|definition| (definition.inspect.id.clone(), Arc::new(definition)));
        let inner = Inner {
            dir,
            network,
            all: Mutex::new(all.collect()),
            change_lock: tokio::sync::Mutex::default(),
        };
        Ok(LocalNetworks { inner: Arc::new(inner) })
    }

    /// Returns the subnets of the networks stored in a directory. [`LocalNetworks::open`] reports what cannot be read.
    pub fn stored_subnets(dir: &Path) -> Vec<Ipv4Net> {
        file::read_all(dir).unwrap_or_default().iter().filter_map(NetworkDefinition::subnet).collect()
    }

    /// Returns the networks in order of creation.
    pub fn all(&self) -> Vec<Arc<NetworkDefinition>> {
        let mut all: Vec<_> = self.table().values().cloned().collect();
        all.sort_by_key(|definition| definition.inspect.created);
        all
    }

    /// Returns the network with this id, name or unambiguous id prefix.
    pub fn find(&self, id_or_name: &str) -> Option<Arc<NetworkDefinition>> {
        let table = self.table();
        let named = || table.values().find(|definition| definition.inspect.name == id_or_name);
        let candidates = || {
            let mut candidates =
                table.range(id_or_name.to_owned()..).take_while(|(id, _)| id.starts_with(id_or_name));
            let first = candidates.next().filter(|_| !id_or_name.is_empty() && candidates.next().is_none());
            first.map(|(_, definition)| definition)
        };
        table.get(id_or_name).or_else(named).or_else(candidates).cloned()
    }

    /// Creates a network. The operation completes even if the caller drops the future.
    pub async fn create(&self, create: NetworkCreate) -> Result<Arc<NetworkDefinition>, Error> {
        let networks = self.clone();
        joined(tokio::spawn(async move { networks.create_whole(create, None).await }).await)
    }

    /// Creates this node's instance of the cluster's network with this id.
    pub async fn create_instance(
        &self,
        id: String,
        create: NetworkCreate,
    ) -> Result<Arc<NetworkDefinition>, Error> {
        let networks = self.clone();
        joined(tokio::spawn(async move { networks.create_whole(create, Some(id)).await }).await)
    }

    fn write_file(&self, definition: &NetworkDefinition) -> Result<(), Error> {
        file::write(&self.inner.dir, definition)
            .map_err(|error| Error::internal("write the network's file", &error))
    }

    async fn create_whole(
        &self,
        create: NetworkCreate,
        cluster_id: Option<String>,
    ) -> Result<Arc<NetworkDefinition>, Error> {
        let _changing = self.inner.change_lock.lock().await;
        if self
            .all()
            .iter()
            .any(|definition| !definition.is_instance() && definition.inspect.name == create.name)
        {
            let text = format!("network with name {} already exists", create.name);
            return Err(Error::new(ErrorKind::Conflict, text));
        }
        if create.config_only {
            let definition = Arc::new(configuration::define(create, new_id(), Time::now())?);
            self.write_file(&definition)?;
            self.table().insert(definition.inspect.id.clone(), definition.clone());
            return Ok(definition);
        }
        let network = &self.inner.network;
        let touched = network.subnets_in_use().await?;
        let own = [Bridge::Isolated, Bridge::Open].map(|bridge| network.subnet_of(bridge));
        let mut existing = self.all();
        let create = configuration::apply(create, &existing)?;
        existing.retain(|definition| !definition.inspect.config_only);
        let others: Vec<_> =
            existing.iter().filter_map(|definition| definition.subnet()).chain(own).collect();
        let subnets_in_use = SubnetsInUse { networks: &others, routes: &touched };
        let default_ipv6 = network.default_ipv6_subnet().map(|config| config.subnet);
        let in_use: Vec<_> =
            existing.iter().filter_map(|other| other.ipv6_subnet()).chain(default_ipv6).collect();
        let ipv6_choice = Ipv6SubnetSources {
            pools: &network.settings().ipv6_pools,
            in_use: &in_use,
            global_id: rand::random(),
        };
        let mut definition = NetworkDefinition::from_request(
            create,
            cluster_id.clone().unwrap_or_else(new_id),
            Time::now(),
            &network.settings().address_pools,
            subnets_in_use,
            ipv6_choice,
        )?;
        if cluster_id.is_some() {
            definition.inspect.scope = "swarm".into();
        }
        let definition = Arc::new(definition);
        if let Some(other) = existing.iter().find(|other| other.shares_link_with(&definition)) {
            let text = format!("network {} has a bridge of that name already", other.inspect.name);
            return Err(Error::new(ErrorKind::Forbidden, text));
        }
        // Written first, so that a crash leaves nothing in the kernel without a file.
        self.write_file(&definition)?;
        let result = match definition.to_local_network() {
            Ok(desired) => network.create_local(&desired).await.map_err(Error::from),
            Err(error) => Err(error),
        };
        if let Err(error) = result {
            self.remove_file(&definition.inspect.id);
            return Err(error);
        }
        self.table().insert(definition.inspect.id.clone(), definition.clone());
        Ok(definition)
    }

    /// Removes a network without containers. The operation completes even if the caller drops the future.
    pub async fn remove(&self, id: &str) -> Result<Arc<NetworkDefinition>, Error> {
        let (networks, id) = (self.clone(), id.to_owned());
        joined(tokio::spawn(async move { networks.remove_whole(&id).await }).await)
    }

    async fn remove_whole(&self, id: &str) -> Result<Arc<NetworkDefinition>, Error> {
        let _changing = self.inner.change_lock.lock().await;
        let not_found = || Error::new(ErrorKind::NotFound, format!("network {id} not found"));
        let definition = self.table().get(id).cloned().ok_or_else(not_found)?;
        let name = &definition.inspect.name;
        if !definition.inspect.config_only {
            self.inner.network.remove_local(id).await.map_err(|error| match error {
                network::Error::LocalNetworkInUse { containers, .. } => {
                    Error::InUse { network: definition.inspect.name.clone(), containers }
                }
                other => other.into(),
            })?;
        } else if self.all().iter().any(|other| other.inspect.config_from.network == *name) {
            return Err(Error::new(
                ErrorKind::Forbidden,
                format!("configuration network {name:?} is in use"),
            ));
        }
        self.table().remove(id);
        self.remove_file(id);
        Ok(definition)
    }

    fn remove_file(&self, id: &str) {
        if let Err(error) = file::remove(&self.inner.dir, id) {
            tracing::warn!(network = id, %error, "cannot remove a network's file: the next start creates the network again");
        }
    }

    fn table(&self) -> MutexGuard<'_, BTreeMap<String, Arc<NetworkDefinition>>> {
        // The map is valid after a panic: each change is a single operation.
        self.inner.all.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the result of a task, or resumes its panic.
fn joined<T>(joined: Result<T, tokio::task::JoinError>) -> T {
    match joined {
        Ok(result) => result,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

fn new_id() -> String {
    let mut bytes = [0; 32];
    rand::rng().fill_bytes(&mut bytes);
    hex::encode(bytes)
}
