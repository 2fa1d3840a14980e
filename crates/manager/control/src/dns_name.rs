//! The names whose address records follow the nodes. `dns-records` writes these records.

use engine_json::DnsNameAdded;
use model::{DnsName, DnsStatus, Role};
use store::{Change, View};

use crate::{Control, Error, ErrorKind};

impl Control {
    /// Lets the records of a name follow the nodes, or changes the secret of its provider.
    pub async fn add_dns_name(&self, name: &str, secret: &str) -> Result<DnsNameAdded, Error> {
        let name = parse(name)?;
        let view = self.proposer.update(|view| addition(view, &name, secret)).await?;
        Ok(DnsNameAdded { name, warnings: warnings(&view) })
    }

    /// Leaves the records of a name as they are from now on.
    pub async fn remove_dns_name(&self, name: &str) -> Result<(), Error> {
        let name = parse(name)?;
        let decide = |view: &View| {
            let mut cluster = cluster(view)?;
            cluster.dns_names.remove(&name).ok_or_else(|| Error::not_found("DNS name", &name))?;
            Ok::<_, Error>(vec![Change::Put(cluster.into())])
        };
        self.proposer.update(decide).await.map(drop)
    }
}

/// Describes each name that a restore has suspended, with the command that hands it over again.
pub fn suspended_dns_names(view: &View) -> Vec<String> {
    let describe = |(name, entry): (&String, &DnsName)| {
        format!(
            "the DNS records of {name} stay as they are. If the original cluster is gone, run `drover route dns add \
             --secret {} '{name}'`",
            entry.secret
        )
    };
    view.dns_names().filter(|(_, entry)| entry.status == DnsStatus::Suspended).map(describe).collect()
}

fn cluster(view: &View) -> Result<model::Cluster, Error> {
    view.cluster().map(|cluster| (**cluster).clone()).ok_or_else(|| Error::not_found("cluster", "default"))
}

fn parse(text: &str) -> Result<String, Error> {
    let name = route::Host::parse(text).map(|host| host.to_string());
    name.filter(|name| name.contains('.') && name.parse::<std::net::IpAddr>().is_err()).ok_or_else(|| {
        let remedy = "use one like shop.example.com or *.example.com, in ASCII and without a scheme";
        Error::new(ErrorKind::Invalid, format!("invalid DNS name {text:?}: {remedy}"))
    })
}

fn addition(view: &View, name: &str, secret: &str) -> Result<Vec<Change>, Error> {
    crate::dns_config(view, secret)?;
    let mut cluster = cluster(view)?;
    let entry = cluster.dns_names.entry(name.to_owned()).or_default();
    (entry.secret, entry.status) = (secret.to_owned(), DnsStatus::Pending);
    if cluster.dns_names.len() > DnsName::COUNT_MAX {
        let count = DnsName::COUNT_MAX;
        let text =
            format!("a cluster has at most {count} DNS names: make further ones a CNAME for one of them");
        return Err(Error::new(ErrorKind::Invalid, text));
    }
    Ok(vec![Change::Put(cluster.into())])
}

fn warnings(view: &View) -> Vec<String> {
    if view.is_rehearsal() {
        return vec![
            "this cluster is the rehearsal of a restore, and changes no record until `backup resume`".into(),
        ];
    }
    let mut warnings = Vec::new();
    if view.managers().filter(|node| node.role == Role::Manager).count() < 3 {
        warnings.push(
            "the cluster has fewer than three managers: if a manager fails, no quorum is left to remove its record"
                .to_owned(),
        );
    }
    let unknown = view.nodes().filter(|node| {
        node.public_addresses().is_empty() && !matches!(node.spec.public_addresses(), Ok(Some(_)))
    });
    warnings.extend(unknown.map(|node| {
        let (name, label) = (node.name(), label::PUBLIC_ADDRESSES.name);
        format!("node {name} has no public address: set it with `drover node update --label-add {label}=IP {name}`")
    }));
    warnings
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    fn view_with_secret() -> View {
        let mut view = notation::parse("node a");
        let data = model::SecretData(b"provider=http\nurl=http://hook.test".to_vec());
        let spec = model::SecretSpec { name: "dns".into(), data, ..Default::default() };
        let (id, kind) = (model::SecretId::from_bits(1), model::SecretKind::Secret);
        view.apply_unchecked(&Change::Put(model::Secret { id, kind, meta: Default::default(), spec }.into()));
        view
    }

    #[test]
    fn names_are_read_as_people_type_them() {
        assert_eq!(parse("Shop.Example.com.").unwrap(), "shop.example.com");
        assert_eq!(parse("*.example.com").unwrap(), "*.example.com");
        for invalid in ["", "*", "shop", "a.*.test", "192.0.2.1", "https://a.test", "a b.test", "bücher.test"]
        {
            assert_eq!(parse(invalid).unwrap_err().kind, ErrorKind::Invalid, "{invalid}");
        }
    }

    #[test]
    fn number_of_names_is_limited() {
        let mut view = view_with_secret();
        for number in 0..DnsName::COUNT_MAX {
            view.apply_unchecked(&addition(&view, &format!("{number}.test"), "dns").unwrap()[0]);
        }

        assert!(addition(&view, "0.test", "dns").is_ok());
        assert!(addition(&view, "further.test", "dns").unwrap_err().message.contains("at most 32"));
    }

    #[test]
    fn warnings_name_a_missing_quorum_and_missing_addresses() {
        let two = "node a manager address=192.0.2.1 | node b manager label.drover.public_addresses=none";
        for (nodes, expected) in [
            (two.to_owned(), &["fewer than three managers"][..]),
            (format!("{two} | node c manager address=2001:db8::3"), &[]),
            (format!("{two} | node c manager address=10.0.0.3"), &["node c has no public address"]),
        ] {
            let warnings = warnings(&notation::parse(&nodes));

            assert_eq!(warnings.len(), expected.len(), "{warnings:?}");
            assert!(warnings.iter().zip(expected).all(|(text, part)| text.contains(part)), "{warnings:?}");
        }
    }
}
