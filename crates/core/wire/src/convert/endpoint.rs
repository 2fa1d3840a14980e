//! Conversion of endpoints.

use model::{Endpoint, EndpointSpec, LabelFormat, PortSpec, VirtualIp};

use crate::field::{convert_enum, convert_list, to_messages};
use crate::{Error, pb};

messages! {
    PortSpec { name, protocol, target, published, mode, host_ips }
    Endpoint { spec, ports, virtual_ips }
    VirtualIp { network, address }
}

nested!(EndpointSpec as pb::EndpointSpec);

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
