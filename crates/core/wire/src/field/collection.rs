//! Optional fields, repeated fields and maps.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use model::{ClusterLabels, ContainerLabels, Labels, TemplateLabels};

use super::{Field, convert};
use crate::Error;

impl<P, M: Field<P>> Field<Option<P>> for Option<M> {
    fn encode(&self) -> Option<P> {
        self.as_ref().map(M::encode)
    }

    fn decode(value: Option<P>) -> Result<Self, Error> {
        value.map(M::decode).transpose()
    }
}

impl<P, M: Field<P>> Field<P> for Box<M> {
    fn encode(&self) -> P {
        M::encode(self)
    }

    fn decode(value: P) -> Result<Self, Error> {
        M::decode(value).map(Box::new)
    }
}

impl<P, M: Field<P>> Field<Vec<P>> for Vec<M> {
    fn encode(&self) -> Vec<P> {
        self.iter().map(M::encode).collect()
    }

    fn decode(values: Vec<P>) -> Result<Self, Error> {
        decode_each(values, M::decode)
    }
}

impl<P, M: Field<P> + Ord> Field<Vec<P>> for BTreeSet<M> {
    fn encode(&self) -> Vec<P> {
        self.iter().map(M::encode).collect()
    }

    fn decode(values: Vec<P>) -> Result<Self, Error> {
        decode_each(values, M::decode)
    }
}

/// A map as a list with a message for each entry.
impl<P, K: Ord, V> Field<Vec<P>> for BTreeMap<K, V>
where
    P: for<'a> From<(&'a K, &'a V)> + TryInto<(K, V), Error = Error>,
{
    fn encode(&self) -> Vec<P> {
        self.iter().map(P::from).collect()
    }

    fn decode(entries: Vec<P>) -> Result<Self, Error> {
        decode_each(entries, convert::<P, (K, V)>)
    }
}

impl Field<BTreeMap<String, u32>> for BTreeMap<String, Ipv4Addr> {
    fn encode(&self) -> BTreeMap<String, u32> {
        self.iter().map(|(name, address)| (name.clone(), address.to_bits())).collect()
    }

    fn decode(entries: BTreeMap<String, u32>) -> Result<Self, Error> {
        Ok(entries.into_iter().map(|(name, bits)| (name, Ipv4Addr::from_bits(bits))).collect())
    }
}

/// Implements [`Field`] for labels that are parsed when they are decoded.
macro_rules! parsed_labels {
    ($($type:ty),*) => {$(
        impl Field<Labels> for $type {
            fn encode(&self) -> Labels {
                self.to_map()
            }

            fn decode(labels: Labels) -> Result<Self, Error> {
                Ok(labels.into())
            }
        }
    )*};
}

parsed_labels!(ClusterLabels, ContainerLabels, TemplateLabels);

/// Converts the values of a repeated field, with the index of an invalid one in the error.
fn decode_each<P, M, C: FromIterator<M>>(
    values: Vec<P>,
    decode: impl Fn(P) -> Result<M, Error>,
) -> Result<C, Error> {
    let decode_at = |(at, value)| decode(value).map_err(|error| error.within(&format!("[{at}]")));
    values.into_iter().enumerate().map(decode_at).collect()
}

#[cfg(test)]
mod tests {
    use crate::pb;

    #[test]
    fn error_has_the_path_and_the_index_of_the_field() {
        let valid = pb::PortSpec { protocol: 1, mode: 1, ..Default::default() };
        let invalid = pb::PortSpec { target: 70_000, ..valid.clone() };
        let endpoint = pb::Endpoint { ports: vec![valid, invalid], ..Default::default() };

        let refused = model::Endpoint::try_from(endpoint).unwrap_err();

        assert_eq!(refused.to_string(), "ports[1].target: 70000 is too large");
    }

    #[test]
    fn error_has_the_name_that_the_field_has_in_the_message() {
        let service = Some(pb::Id::default());
        let port = pb::AssignedPort { protocol: 1, service, traffic: 99, ..Default::default() };

        let refused = crate::assignment::AssignedPort::try_from(port).unwrap_err();

        assert_eq!(refused.to_string(), "traffic: the value 99 is unknown");
    }
}
