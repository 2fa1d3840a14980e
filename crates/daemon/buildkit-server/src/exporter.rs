//! The outputs that a client asks for; pure.

use builder::Reference;

use crate::Error;
use crate::options::{Options, TransferSpec, parse};

/// The exporter that stores an image in the daemon.
pub(crate) const IMAGE_EXPORTER: &str = "moby";

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    /// An image of this host.
    Image {
        names: Vec<Reference>,
        rewrites_times: bool,
    },
    /// A directory of the client.
    Directory,
    /// A tar archive of the files, for the client.
    Archive,
    CacheOnly,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Exporter {
    pub destination: Destination,
    pub source_date_epoch: Option<i64>,
}

impl Exporter {
    /// Parses exporters. Images also get the names of the request, which afterwards has those of all images.
    pub fn parse_all(outputs: Vec<TransferSpec>, options: &mut Options) -> Result<Vec<Self>, Error> {
        let parse = |output| Self::parse(output, &options.request.names, &mut options.warnings);
        let exporters: Vec<Self> = outputs.into_iter().map(parse).collect::<Result<_, _>>()?;
        options.request.names = exporters.iter().flat_map(Self::names).cloned().collect();
        Ok(exporters)
    }

    fn parse(
        component: TransferSpec,
        names: &[Reference],
        warnings: &mut Vec<String>,
    ) -> Result<Self, Error> {
        let TransferSpec { kind, attributes } = component;
        let mut destination = match kind.as_str() {
            IMAGE_EXPORTER | "image" => Destination::Image { names: names.to_vec(), rewrites_times: false },
            "local" => Destination::Directory,
            "tar" => Destination::Archive,
            "cacheonly" => Destination::CacheOnly,
            _ => {
                return Err(Error::unsupported(
                    format!("the output type {kind:?}"),
                    "use image, local or tar, or save the image",
                ));
            }
        };
        let mut source_date_epoch = None;
        for (key, value) in &attributes.unwrap_or_default() {
            match (key.as_str(), &mut destination) {
                ("source-date-epoch", _) => {
                    source_date_epoch = (!value.is_empty()).then(|| parse(key, value)).transpose()?
                }
                ("name", Destination::Image { names, .. }) => {
                    for name in value.split(',').filter(|name| !name.is_empty()) {
                        names.push(parse("the name of the image", name)?);
                    }
                }
                ("rewrite-timestamp", Destination::Image { rewrites_times, .. }) => {
                    *rewrites_times = flag(key, value)?
                }
                // With the other type, buildx pushes the image itself.
                ("push", _) if kind != IMAGE_EXPORTER && flag(key, value)? => {
                    return Err(Error::unsupported(
                        "push as an option of this output",
                        "push the image after the build",
                    ));
                }
                // The client acts on these, or they ask for what always happens.
                ("push" | "unpack" | "load" | "dest", _) => {}
                _ => warnings
                    .push(format!("the option {key:?} of the output is not supported, and is ignored")),
            }
        }
        Ok(Self { destination, source_date_epoch })
    }

    pub fn remove_names(&mut self) {
        if let Destination::Image { names, .. } = &mut self.destination {
            names.clear();
        }
    }

    /// Returns the names of the image, if the output is one.
    fn names(&self) -> &[Reference] {
        if let Destination::Image { names, .. } = &self.destination { names } else { &[] }
    }
}

fn flag(key: &str, value: &str) -> Result<bool, Error> {
    if value.is_empty() {
        return Ok(true);
    }
    format::boolean::parse_go(&value.to_ascii_lowercase())
        .map_err(|_| Error::invalid(key, value, "expected true or false"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exporter(kind: &str, pairs: &[(&str, &str)]) -> Result<(Exporter, Vec<String>), Error> {
        let attributes =
            Some(pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect());
        let mut warnings = Vec::new();
        Ok((
            Exporter::parse(TransferSpec { kind: kind.to_owned(), attributes }, &[], &mut warnings)?,
            warnings,
        ))
    }

    #[test]
    fn attributes_take_effect_or_are_reported() {
        let pairs = [
            ("name", "a:1,b:2"),
            ("push", "true"),
            ("rewrite-timestamp", "1"),
            ("source-date-epoch", "7"),
            ("compression", "zstd"),
        ];

        let (image, warnings) = exporter("moby", &pairs).unwrap();

        let names = vec!["a:1".parse().unwrap(), "b:2".parse().unwrap()];
        assert_eq!(
            image,
            Exporter {
                destination: Destination::Image { names, rewrites_times: true },
                source_date_epoch: Some(7)
            }
        );
        assert!(matches!(&warnings[..], [warning] if warning.contains("compression")));
        assert!(exporter("image", &pairs).unwrap_err().message().contains("push the image"));
        assert!(exporter("oci", &[]).unwrap_err().message().contains("save the image"));
        assert!(exporter("moby", &[("name", "A B")]).is_err());
    }
}
