//! Conversion of the routes and certificates in assignments.

use model::{LabelFormat, PortMove, RouteLabels, SecretData};

use crate::assignment::{AssignedCertificate, AssignedRoutes};
use crate::field::{convert_enum, convert_number, convert_required, required};
use crate::{Error, pb};

messages! {
    PortMove { version, former, target }
    AssignedCertificate { host, pem, key_authorization }
}

impl From<&AssignedRoutes> for pb::AssignedRoutes {
    fn from(routes: &AssignedRoutes) -> Self {
        let AssignedRoutes {
            service,
            service_name,
            labels: RouteLabels { format, labels, default_port },
            secrets,
            definitions,
            port_moves,
        } = routes;
        Self {
            service: Some((*service).into()),
            service_name: service_name.clone(),
            format: pb::RouteFormat::from(Some(*format)).into(),
            is_strict: *format == LabelFormat::Traefik,
            labels: labels.to_map(),
            definitions: definitions.0.clone().into(),
            default_port: default_port.map(u32::from),
            port_moves: port_moves.iter().map(pb::PortMove::from).collect(),
            secrets: secrets.iter().map(|(name, data)| (name.clone(), data.0.clone().into())).collect(),
        }
    }
}

impl TryFrom<pb::AssignedRoutes> for AssignedRoutes {
    type Error = Error;

    fn try_from(routes: pb::AssignedRoutes) -> Result<Self, Error> {
        let pb::AssignedRoutes {
            service,
            service_name,
            format,
            is_strict: _,
            labels,
            default_port,
            secrets,
            definitions,
            port_moves,
        } = routes;
        let format = required(convert_enum(format, "format")?, "format")?;
        let default_port = default_port.map(|port| convert_number(port, "default_port")).transpose()?;
        Ok(Self {
            service: convert_required(service, "service")?,
            service_name,
            labels: RouteLabels { format, labels: labels.into(), default_port },
            definitions: SecretData(definitions.into()),
            port_moves: port_moves.into_iter().map(PortMove::try_from).collect::<Result<_, _>>()?,
            secrets: secrets.into_iter().map(|(name, data)| (name, SecretData(data.into()))).collect(),
        })
    }
}
