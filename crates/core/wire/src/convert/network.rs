//! Conversion of networks.

use std::net::Ipv4Addr;

use model::{Attachment, Ipam, IpamPool, Network, NetworkSpec};

use crate::field::{convert_list, convert_optional, convert_required, to_messages, to_optional_message};
use crate::{Error, pb};

impl From<&Network> for pb::Network {
    fn from(network: &Network) -> Self {
        let Network { id, meta, spec, subnet, vni, last_address, attachments } = network;
        Self {
            id: Some((*id).into()),
            meta: Some(meta.into()),
            spec: Some(spec.into()),
            subnet: to_optional_message(subnet),
            vni: *vni,
            last_address: last_address.map(Ipv4Addr::to_bits),
            attachments: to_messages(attachments),
        }
    }
}

impl TryFrom<pb::Network> for Network {
    type Error = Error;

    fn try_from(network: pb::Network) -> Result<Self, Error> {
        let pb::Network { id, meta, spec, subnet, vni, last_address, attachments } = network;
        Ok(Self {
            id: convert_required(id, "id")?,
            meta: convert_required(meta, "meta")?,
            spec: convert_required(spec, "spec")?,
            subnet: convert_optional(subnet, "subnet")?,
            vni,
            last_address: last_address.map(Ipv4Addr::from_bits),
            attachments: convert_list(attachments, "attachments")?,
        })
    }
}

impl From<&Attachment> for pb::Attachment {
    fn from(attachment: &Attachment) -> Self {
        let Attachment { id, node, container, address, names } = attachment;
        Self {
            id: Some((*id).into()),
            node: Some((*node).into()),
            container: container.clone(),
            address: address.to_bits(),
            names: names.clone(),
        }
    }
}

impl TryFrom<pb::Attachment> for Attachment {
    type Error = Error;

    fn try_from(attachment: pb::Attachment) -> Result<Self, Error> {
        let pb::Attachment { id, node, container, address, names } = attachment;
        Ok(Self {
            id: convert_required(id, "id")?,
            node: convert_required(node, "node")?,
            container,
            address: Ipv4Addr::from_bits(address),
            names,
        })
    }
}

impl From<&NetworkSpec> for pb::NetworkSpec {
    fn from(spec: &NetworkSpec) -> Self {
        let NetworkSpec {
            name,
            labels,
            driver,
            driver_opts,
            internal,
            attachable,
            ingress,
            ipam,
            config_from,
        } = spec;
        Self {
            name: name.clone(),
            labels: labels.clone(),
            driver: driver.clone(),
            driver_opts: driver_opts.clone(),
            internal: *internal,
            attachable: *attachable,
            ingress: *ingress,
            ipam: Some(ipam.into()),
            config_from: config_from.clone(),
        }
    }
}

impl TryFrom<pb::NetworkSpec> for NetworkSpec {
    type Error = Error;

    fn try_from(spec: pb::NetworkSpec) -> Result<Self, Error> {
        let pb::NetworkSpec {
            name,
            labels,
            driver,
            driver_opts,
            internal,
            attachable,
            ingress,
            ipam,
            config_from,
        } = spec;
        Ok(Self {
            name,
            labels,
            driver,
            driver_opts,
            internal,
            attachable,
            ingress,
            ipam: convert_required(ipam, "ipam")?,
            config_from,
        })
    }
}

impl From<&Ipam> for pb::Ipam {
    fn from(ipam: &Ipam) -> Self {
        let Ipam { driver, options, pools } = ipam;
        Self { driver: driver.clone(), options: options.clone(), pools: to_messages(pools) }
    }
}

impl TryFrom<pb::Ipam> for Ipam {
    type Error = Error;

    fn try_from(ipam: pb::Ipam) -> Result<Self, Error> {
        let pb::Ipam { driver, options, pools } = ipam;
        Ok(Self { driver, options, pools: convert_list(pools, "pools")? })
    }
}

impl From<&IpamPool> for pb::IpamPool {
    fn from(pool: &IpamPool) -> Self {
        let IpamPool { subnet, range, gateway, auxiliary } = pool;
        Self {
            subnet: to_optional_message(subnet),
            range: to_optional_message(range),
            gateway: gateway.map(Ipv4Addr::to_bits),
            auxiliary: auxiliary.iter().map(|(name, address)| (name.clone(), address.to_bits())).collect(),
        }
    }
}

impl TryFrom<pb::IpamPool> for IpamPool {
    type Error = Error;

    fn try_from(pool: pb::IpamPool) -> Result<Self, Error> {
        let pb::IpamPool { subnet, range, gateway, auxiliary } = pool;
        Ok(Self {
            subnet: convert_optional(subnet, "subnet")?,
            range: convert_optional(range, "range")?,
            gateway: gateway.map(Ipv4Addr::from_bits),
            auxiliary: auxiliary.into_iter().map(|(name, bits)| (name, Ipv4Addr::from_bits(bits))).collect(),
        })
    }
}
