//! Drover's own labels: `drover.route=URL…` with `drover.route.OPTION`, and for further routes with other options
//! `drover.routes.NAME=URL…` with `drover.routes.NAME.OPTION`.

use std::collections::BTreeMap;

use label::{Label, Suggestion, split_route};

use crate::{
    Error, Host, Labels, Policy, Reason, Redirect, Route, Routes, Scheme, htpasswd, shorten, url, values,
};

/// A certificate, its key, and a few files with intermediate certificates.
pub(crate) const CERTIFICATE_SECRETS_MAX: usize = 4;

/// The options of the URLs of one label.
#[derive(Default)]
struct Options {
    port: Option<u16>,
    weight: Option<u16>,
    certificate_secrets: Vec<String>,
    strips_prefix: bool,
    policy: Policy,
}

/// Returns the URLs in the value of a label.
pub fn split_urls(value: &str) -> impl Iterator<Item = &str> {
    value.split(|c: char| c == ',' || c.is_whitespace()).filter(|url| !url.is_empty())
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
    let mut groups: BTreeMap<&str, Options> = BTreeMap::new();
    for (label, value) in labels {
        let Some((urls_label, option)) = split_route(label) else { continue };
        let options = groups.entry(urls_label).or_default();
        if option.is_none() {
            continue;
        }
        if !labels.contains_key(urls_label) {
            return Err(Error::new(label, Reason::MissingUrl { label: shorten(urls_label) }));
        }
        options.set(label, value.trim()).map_err(|reason| Error::new(label, reason))?;
    }
    for (label, options) in groups {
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
    fn set(&mut self, name: &str, value: &str) -> Result<(), Reason> {
        let policy = &mut self.policy;
        // Only the catalogue admits an option, so that each has a format version.
        match label::find(name).map(Label::option).unwrap_or_default() {
            "port" => self.port = Some(values::port(value)?),
            "weight" => self.weight = Some(values::weight(value)?),
            "certificate" => self.certificate_secrets = certificate_secrets(value)?,
            "redirect" => policy.redirect = Some(Redirect::Url(url::redirect_target(value)?)),
            "strip_prefix" => self.strips_prefix = values::boolean(value)?,
            "basic_auth" => policy.users = htpasswd::parse(value)?,
            "rate_limit" => policy.rate_limit = Some(values::rate_limit(value)?),
            "body_limit" => policy.body_limit_bytes = Some(values::size_bytes(value)?),
            "sticky" => policy.sticky_cookie = values::sticky_cookie(value)?,
            "compress" => policy.compresses = values::boolean(value)?,
            "hsts" => policy.hsts_seconds = values::hsts_seconds(value)?,
            _ => return Err(Reason::UnknownOption { suggestion: Suggestion::for_name(name) }),
        }
        Ok(())
    }

    fn route(&self, url: &str, default_port: Option<u16>) -> Result<Route, Reason> {
        let (scheme, host, path) = url::parse(url)?;
        let has_certificate = !self.certificate_secrets.is_empty();
        if scheme == Scheme::Tls
            && (self.policy != Policy::default() || self.strips_prefix || has_certificate)
        {
            return Err(Reason::PassthroughWithOptions(host));
        }
        if scheme == Scheme::Https && host.is_wildcard() && host.as_str() != Host::ANY && !has_certificate {
            return Err(Reason::WildcardWithoutCertificate(host));
        }
        let mut policy = self.policy.clone();
        policy
            .strip_prefixes
            .extend(Some(path.path.clone()).filter(|path| self.strips_prefix && !path.is_empty()));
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
            policy,
            priority: None,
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
