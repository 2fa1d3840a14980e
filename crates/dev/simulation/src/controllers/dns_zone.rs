//! A DNS provider with one name, whose record follows the public address of a node.

use std::cell::RefCell;
use std::net::IpAddr;

use dns_provider::{Action, Address, Addresses, Config, Error};
use dns_records::{Connector, Zone};
use model::{DnsStatus, NodeSpec, SecretData, SecretKind, SecretSpec};
use tonic::async_trait;

use crate::cluster::Cluster;
use crate::convergence::require;
use crate::history;

const NAME: &str = "shop.test";
const SECRET: &str = "dns";

thread_local! {
    static RECORDS: RefCell<Addresses> = RefCell::default();
}

pub struct Provider;

impl Connector for Provider {
    fn connect(&self, _config: Config, _ca_pem: &str) -> Result<Box<dyn Zone>, Error> {
        Ok(Box::new(Self))
    }
}

#[async_trait]
impl Zone for Provider {
    async fn addresses(&self, _name: &str) -> Result<Addresses, Error> {
        Ok(RECORDS.with_borrow(Clone::clone))
    }

    async fn apply(&self, action: Action, _name: &str, address: Address) -> Result<(), Error> {
        RECORDS.with_borrow_mut(|records| match action {
            Action::Add => records.insert(address.ip, address.ttl_seconds),
            Action::Remove => records.remove(&address.ip),
        });
        Ok(())
    }
}

/// Adds the name, and gives a node two public addresses in turn.
pub fn check_records(cluster: &mut Cluster) {
    RECORDS.take();
    cluster.on_manager(|control| async move {
        let data = SecretData(b"provider=http\nurl=http://dns.test".to_vec());
        let spec = SecretSpec { name: SECRET.into(), data, ..SecretSpec::default() };
        control.create_secret(SecretKind::Secret, spec).await.expect("a secret can be created");
        control.add_dns_name(NAME, SECRET).await.expect("the secret is valid");
    });
    for address in [[192, 0, 2, 1], [192, 0, 2, 2]].map(IpAddr::from) {
        set_public_address(cluster, Some(address));
        cluster.run_until(super::LIMIT, |_| {
            let records = RECORDS.with_borrow(Clone::clone);
            require!(records.keys().eq([&address]), "{NAME} has the records {records:?}");
            let view = history::with(|history| history.latest_view());
            require!(
                view.dns_names().all(|(_, name)| name.status == DnsStatus::Current),
                "{NAME} is not current"
            );
            Ok(())
        });
    }
    cluster
        .on_manager(|control| async move { control.remove_dns_name(NAME).await.expect("the name exists") });
    // The label would keep the entry of a host that joins again.
    set_public_address(cluster, None);
    cluster.run_until(super::LIMIT, |_| {
        let view = history::with(|history| history.latest_view());
        require!(view.dns_names().next().is_none(), "{NAME} remains");
        require!(view.nodes().all(|node| node.spec.labels.is_empty()), "the label remains");
        Ok(())
    });
}

fn set_public_address(cluster: &mut Cluster, address: Option<IpAddr>) {
    cluster.on_manager(move |control| async move {
        let view = control.linearizable_view().await.expect("there are no faults");
        let node = view.nodes().next().expect("a cluster has a node");
        let labels = address.map(|address| (label::PUBLIC_ADDRESSES.name.to_owned(), address.to_string()));
        let spec = NodeSpec { labels: labels.into_iter().collect(), ..node.spec.clone() };
        control.update_node(node.id, node.meta.version, spec).await.expect("nothing else changes its spec");
    });
}
