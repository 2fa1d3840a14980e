//! Conversion of the routes and certificates in assignments.

use model::{LabelFormat, PortMove, RouteLabels, SecretData};

use crate::assignment::{AssignedCertificate, AssignedRoutes};
use crate::field::{Choice, convert_enum, convert_number, convert_required, required};
use crate::{Error, pb};

messages! {
    PortMove { version, former, target }
}

impl From<Option<LabelFormat>> for pb::RouteFormat {
    fn from(format: Option<LabelFormat>) -> Self {
        match format {
            None => Self::None,
            Some(LabelFormat::Drover) => Self::Drover,
            Some(LabelFormat::Traefik) => Self::Traefik,
        }
    }
}

impl Choice for Option<LabelFormat> {
    fn from_number(number: i32) -> Option<Self> {
        Some(match pb::RouteFormat::try_from(number).ok()? {
            pb::RouteFormat::None => None,
            pb::RouteFormat::Drover => Some(LabelFormat::Drover),
            pb::RouteFormat::Traefik => Some(LabelFormat::Traefik),
        })
    }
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

impl From<&AssignedCertificate> for pb::AssignedCertificate {
    fn from(AssignedCertificate { host, pem, key_authorization }: &AssignedCertificate) -> Self {
        Self {
            host: host.clone(),
            pem: pem.as_ref().map(|pem| pem.0.clone().into()),
            key_authorization: key_authorization.clone(),
        }
    }
}

impl From<pb::AssignedCertificate> for AssignedCertificate {
    fn from(pb::AssignedCertificate { host, pem, key_authorization }: pb::AssignedCertificate) -> Self {
        Self { host, pem: pem.map(|pem| SecretData(pem.into())), key_authorization }
    }
}
