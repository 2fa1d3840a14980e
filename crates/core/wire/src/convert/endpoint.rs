//! Conversion of endpoints.

use std::net::Ipv4Addr;

use model::{Endpoint, EndpointSpec, LabelFormat, PortSpec, VirtualIp};

use crate::field::{
    convert_addresses, convert_enum, convert_list, convert_number, convert_optional, convert_required,
    to_messages, to_optional_message,
};
use crate::{Error, pb};

impl From<&EndpointSpec> for pb::EndpointSpec {
    fn from(spec: &EndpointSpec) -> Self {
        let EndpointSpec { mode, ports, route_format, shares_middlewares } = spec;
        Self {
            mode: pb::EndpointMode::from(*mode).into(),
            ports: to_messages(ports),
            route_format: pb::RouteFormat::from(*route_format).into(),
            shares_middlewares: *shares_middlewares,
            is_strict: *route_format == Some(LabelFormat::Traefik),
        }
    }
}

impl TryFrom<pb::EndpointSpec> for EndpointSpec {
    type Error = Error;

    fn try_from(spec: pb::EndpointSpec) -> Result<Self, Error> {
        let pb::EndpointSpec { mode, ports, route_format, is_strict: _, shares_middlewares } = spec;
        Ok(Self {
            mode: convert_enum(mode, "mode")?,
            ports: convert_list(ports, "ports")?,
            route_format: convert_enum(route_format, "route_format")?,
            shares_middlewares,
        })
    }
}

impl From<&PortSpec> for pb::PortSpec {
    fn from(port: &PortSpec) -> Self {
        let PortSpec { name, protocol, target, published, mode, host_ips } = port;
        Self {
            name: name.clone(),
            protocol: pb::Protocol::from(*protocol).into(),
            target: (*target).into(),
            published: (*published).into(),
            host_ips: host_ips.iter().map(ToString::to_string).collect(),
            mode: pb::PublishMode::from(*mode).into(),
        }
    }
}

impl TryFrom<pb::PortSpec> for PortSpec {
    type Error = Error;

    fn try_from(port: pb::PortSpec) -> Result<Self, Error> {
        let pb::PortSpec { name, protocol, target, published, mode, host_ips } = port;
        Ok(Self {
            name,
            protocol: convert_enum(protocol, "protocol")?,
            target: convert_number(target, "target")?,
            published: convert_number(published, "published")?,
            host_ips: convert_addresses(&host_ips, "host_ips")?,
            mode: convert_enum(mode, "mode")?,
        })
    }
}

impl From<&Endpoint> for pb::Endpoint {
    fn from(endpoint: &Endpoint) -> Self {
        let Endpoint { spec, ports, virtual_ips } = endpoint;
        Self {
            spec: to_optional_message(spec),
            ports: to_messages(ports),
            virtual_ips: to_messages(virtual_ips),
        }
    }
}

impl TryFrom<pb::Endpoint> for Endpoint {
    type Error = Error;

    fn try_from(endpoint: pb::Endpoint) -> Result<Self, Error> {
        let pb::Endpoint { spec, ports, virtual_ips } = endpoint;
        Ok(Self {
            spec: convert_optional(spec, "spec")?,
            ports: convert_list(ports, "ports")?,
            virtual_ips: convert_list(virtual_ips, "virtual_ips")?,
        })
    }
}

impl From<&VirtualIp> for pb::VirtualIp {
    fn from(vip: &VirtualIp) -> Self {
        let VirtualIp { network, address } = vip;
        Self { network: Some((*network).into()), address: address.to_bits() }
    }
}

impl TryFrom<pb::VirtualIp> for VirtualIp {
    type Error = Error;

    fn try_from(vip: pb::VirtualIp) -> Result<Self, Error> {
        let pb::VirtualIp { network, address } = vip;
        Ok(Self { network: convert_required(network, "network")?, address: Ipv4Addr::from_bits(address) })
    }
}
