//! The secrets that the ACME settings and DNS names use. Only managers read them.

use std::borrow::Cow;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use model::{ClusterLabels, Secret, SecretData, SecretKind};
use store::View;

use crate::{Error, ErrorKind};

/// The credentials that bind a new ACME account to a customer of the authority (RFC 8555, section 7.3.4).
pub struct ExternalAccount {
    pub key_id: String,
    pub hmac_key: SecretData,
}

/// Reads the secret of `--acme-eab`.
pub fn external_account(view: &View, secret: &str) -> Result<ExternalAccount, Error> {
    let parse = |text: &str| {
        let (key_id, key) = text.trim().rsplit_once(':')?;
        let key = key.trim().trim_end_matches('=').replace('+', "-").replace('/', "_");
        let key =
            BASE64_URL_SAFE_NO_PAD.decode(key).ok().filter(|key| !key.is_empty() && !key_id.is_empty())?;
        Some(ExternalAccount { key_id: key_id.to_owned(), hmac_key: SecretData(key) })
    };
    parse(&text(view, secret)?).ok_or_else(|| invalid(secret, "use KEY_ID:HMAC_KEY, with the key in Base64"))
}

/// Reads the secret of a DNS provider.
pub fn dns_config(view: &View, secret: &str) -> Result<dns_provider::Config, Error> {
    dns_provider::Config::parse(&text(view, secret)?).map_err(|error| invalid(secret, &error.to_string()))
}

/// Refuses changed settings whose secrets cannot be used.
pub(crate) fn check_settings(view: &View, labels: &ClusterLabels) -> Result<(), Error> {
    let settings = labels.extensions().acme.as_ref();
    let Some(settings) = settings.filter(|_| settings != view.acme_settings()) else { return Ok(()) };
    settings.eab_secret.iter().try_for_each(|secret| external_account(view, secret).map(drop))?;
    settings.dns_domains.iter().try_for_each(|domain| dns_config(view, &domain.secret).map(drop))
}

/// Refuses the removal of a secret that the cluster needs.
pub(crate) fn check_unused(view: &View, secret: &Secret) -> Result<(), Error> {
    if !view.is_cluster_secret(secret) {
        return Ok(());
    }
    let name = &secret.spec.name;
    let remedy = match view.dns_names().find(|(_, entry)| entry.secret == *name) {
        Some((dns_name, _)) => format!("give {dns_name} another one with `route dns add`"),
        None => "change --acme-dns or --acme-eab with `swarm update`".to_owned(),
    };
    Err(Error::new(ErrorKind::Invalid, format!("secret '{name}' is in use by the cluster: {remedy}")))
}

fn text<'v>(view: &'v View, name: &str) -> Result<Cow<'v, str>, Error> {
    let secret = view.secret_by_name(SecretKind::Secret, name);
    let secret = secret.ok_or_else(|| invalid(name, "it does not exist; create it with `secret create`"))?;
    Ok(text_file::decode_lossy(&secret.spec.data.0))
}

fn invalid(secret: &str, reason: &str) -> Error {
    Error::new(ErrorKind::Invalid, format!("invalid secret {secret}: {reason}"))
}
