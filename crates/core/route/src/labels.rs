//! Drover's own labels: `drover.route=URL…` with `drover.route.OPTION`, and for further routes with other options
//! `drover.routes.NAME=URL…` with `drover.routes.NAME.OPTION`.

use std::collections::BTreeMap;

use label::split_route;

use crate::options::{Middlewares, find_option};
use crate::{Error, Labels, Policy, Reason, Route, Routes, Scheme, shorten, url, values};

/// The label with the name of the stack to which an object belongs.
pub const STACK_LABEL: &str = "com.docker.stack.namespace";
/// A certificate, its key, and a few files with intermediate certificates.
pub(crate) const CERTIFICATE_SECRETS_MAX: usize = 4;

/// The options of the URLs of one label.
#[derive(Default)]
struct Options {
    port: Option<u16>,
    weight: Option<u16>,
    certificate_secrets: Vec<String>,
    strips_prefix: bool,
    sticky_cookie: Option<String>,
    middlewares: Middlewares,
}

/// Returns the stack of the service with these labels.
pub fn stack_of(labels: &Labels) -> Option<&str> {
    labels.get(STACK_LABEL).map(String::as_str)
}

/// Returns the URLs in the value of a label.
pub fn split_urls(value: &str) -> impl Iterator<Item = &str> {
    values::words(value)
}

/// Returns the names of the secrets with certificates in the labels of a service.
pub fn certificate_secret_names(labels: &Labels) -> impl Iterator<Item = &str> {
    labels.iter().filter(|(label, _)| is_certificate_label(label)).flat_map(|(_, value)| values::list(value))
}

/// Replaces those of these names for which `rename` returns another.
pub fn rename_certificate_secrets(labels: &mut Labels, rename: impl Fn(&str) -> Option<String>) {
    for (_, value) in labels.iter_mut().filter(|(label, _)| is_certificate_label(label)) {
        let names = values::list(value).map(|name| rename(name).unwrap_or_else(|| name.to_owned()));
        *value = names.collect::<Vec<_>>().join(",");
    }
}

fn is_certificate_label(label: &str) -> bool {
    matches!(split_route(label), Some((_, Some("certificate"))))
}

pub(crate) fn parse(labels: &Labels, default_port: Option<u16>, routes: &mut Routes) -> Result<(), Error> {
    let mut groups: BTreeMap<&str, Vec<(&str, &str)>> = BTreeMap::new();
    for (label, value) in labels {
        let Some((urls_label, option)) = split_route(label) else { continue };
        if !labels.contains_key(urls_label) {
            return Err(Error::new(label, Reason::MissingUrl { label: shorten(urls_label) }));
        }
        groups.entry(urls_label).or_default().extend(option.map(|_| (label.as_str(), value.trim())));
    }
    for (label, texts) in groups {
        // Compiled patterns are large, so that each group counts against the limits before the next is parsed.
        let mut options = Options::default();
        for (name, value) in texts {
            options.set(name, value, stack_of(labels)).map_err(|reason| Error::new(name, reason))?;
        }
        let mut urls = split_urls(&labels[label]).peekable();
        if urls.peek().is_none() {
            return Err(Error::new(label, Reason::Empty));
        }
        for url in urls {
            routes
                .add(label, options.route(url, default_port).map_err(|reason| Error::new(label, reason))?)?;
        }
    }
    Ok(())
}

impl Options {
    fn set(&mut self, name: &str, value: &str, stack: Option<&str>) -> Result<(), Reason> {
        let label = find_option(name)?;
        match label.option() {
            "port" => self.port = Some(values::port(value)?),
            "weight" => self.weight = Some(values::weight(value)?),
            "certificate" => self.certificate_secrets = certificate_secrets(value)?,
            "strip_prefix" => self.strips_prefix = values::boolean(value)?,
            "sticky" => self.sticky_cookie = values::sticky_cookie(value)?,
            _ => self.middlewares.set(label, value, stack)?,
        }
        Ok(())
    }

    fn route(&self, url: &str, default_port: Option<u16>) -> Result<Route, Reason> {
        let (scheme, host, path) = url::parse(url)?;
        let has_certificate = !self.certificate_secrets.is_empty();
        let mut middlewares = self.middlewares.clone();
        if self.strips_prefix && !path.path.is_empty() {
            middlewares.strip_prefix(&path.path);
        }
        let policy =
            Policy { middlewares: middlewares.into_list(), sticky_cookie: self.sticky_cookie.clone() };
        if scheme == Scheme::Tls && (policy != Policy::default() || self.strips_prefix || has_certificate) {
            return Err(Reason::PassthroughWithOptions(host));
        }
        let port = self.port.or(default_port).unwrap_or(scheme.default_target_port());
        let certificate_secrets =
            if scheme == Scheme::Https { self.certificate_secrets.clone() } else { Vec::new() };
        Ok(Route {
            scheme,
            host,
            path,
            port,
            weight: self.weight,
            certificate_secrets,
            bound_sets: Vec::new(),
            policy,
            priority: None,
            conditions: Vec::new(),
        })
    }
}

fn certificate_secrets(value: &str) -> Result<Vec<String>, Reason> {
    let names: Vec<&str> = values::list(value).collect();
    let is_name =
        |name: &&str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if !(1..=CERTIFICATE_SECRETS_MAX).contains(&names.len()) || !names.iter().all(is_name) {
        return Err(Reason::CertificateSecrets);
    }
    Ok(names.into_iter().map(str::to_owned).collect())
}
