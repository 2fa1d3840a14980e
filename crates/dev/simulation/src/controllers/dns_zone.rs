//! A DNS provider with one name, whose record follows the public address of a node.

use std::cell::RefCell;
use std::net::IpAddr;

use dns_provider::{Action, Address, Addresses, Config, Error};
use dns_records::{Connector, Zone};
use model::{DnsStatus, SecretData, SecretKind, SecretSpec};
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
        cluster.on_manager(move |control| async move {
            let node = control.view().nodes().next().cloned().expect("a cluster has a node");
            let mut spec = node.spec.clone();
            spec.labels.insert(label::PUBLIC_ADDRESSES.name.into(), address.to_string());
            control
                .update_node(node.id, node.meta.version, spec)
                .await
                .expect("nothing else changes its spec");
        });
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
    cluster.run_until(super::LIMIT, |_| {
        require!(
            history::with(|history| history.latest_view()).dns_names().next().is_none(),
            "{NAME} remains"
        );
        Ok(())
    });
}
