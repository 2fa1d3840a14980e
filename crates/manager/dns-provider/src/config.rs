//! The text of a provider's secret: lines of `KEY=VALUE`.

use std::collections::BTreeMap;
use std::time::Duration;

use hickory_proto::rr::Name;
use reqwest::Url;

use crate::cloudflare::Cloudflare;
use crate::hook::Hook;
use crate::name_server::NameServer;
use crate::rfc2136::Rfc2136;

const PROPAGATION_TIMEOUT_DEFAULT: Duration = Duration::from_secs(120);
const DURATION_MAX: Duration = Duration::from_secs(1800);
/// Its name servers are anycast addresses: the nearest one can have a record before the others.
const CLOUDFLARE_DELAY: Duration = Duration::from_secs(10);

/// The settings of a provider.
pub struct Config {
    pub(crate) api: Api,
    /// The target of the CNAME records with which challenges are delegated to another zone.
    pub(crate) record_name: Option<String>,
    /// The servers that must have a record; empty for those in the NS records of its zone.
    pub(crate) name_servers: Vec<NameServer>,
    pub(crate) propagation_timeout: Duration,
    pub(crate) propagation_delay: Duration,
}

pub(crate) enum Api {
    Rfc2136(Box<Rfc2136>),
    Cloudflare(Cloudflare),
    Hook(Hook),
}

/// An error in the text, of which it quotes nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("line {0} is not KEY=VALUE, or repeats a key")]
    Syntax(usize),
    #[error("line {line} has an unknown key: this provider has {}", known.join(", "))]
    UnknownKey { line: usize, known: Vec<&'static str> },
    #[error("it needs a line {key}=… with {expected}")]
    Value { key: &'static str, expected: &'static str },
}

impl Config {
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        const PROVIDERS: &str = "rfc2136, cloudflare or http";
        let mut lines = Lines::parse(text)?;
        let (api, delay) = match lines.required("provider", PROVIDERS, Some)? {
            "rfc2136" => (Api::Rfc2136(Rfc2136::read(&mut lines)?.into()), Duration::ZERO),
            "cloudflare" => (Api::Cloudflare(Cloudflare::read(&mut lines)?), CLOUDFLARE_DELAY),
            "http" => (Api::Hook(Hook::read(&mut lines)?), Duration::ZERO),
            _ => return Err(ConfigError::Value { key: "provider", expected: PROVIDERS }),
        };
        let servers = |text: &str| text.split(',').map(NameServer::parse).collect();
        let config = Self {
            api,
            record_name: lines.optional("record_name", "a DNS name", dns_name)?,
            name_servers: lines
                .optional("name_servers", "HOST[:PORT] separated by commas", servers)?
                .unwrap_or_default(),
            propagation_timeout: lines
                .duration("propagation_timeout")?
                .unwrap_or(PROPAGATION_TIMEOUT_DEFAULT),
            propagation_delay: lines.duration("propagation_delay")?.unwrap_or(delay),
        };
        match lines.unread.values().map(|(line, _)| *line).min() {
            Some(line) => Err(ConfigError::UnknownKey { line, known: lines.known }),
            None => Ok(config),
        }
    }

    /// Returns the time that a change needs to reach all name servers of the provider.
    pub fn propagation_delay(&self) -> Duration {
        self.propagation_delay
    }

    /// Returns how long [`Provider::wait_for`](crate::Provider::wait_for) may wait.
    pub fn propagation_time_max(&self) -> Duration {
        self.propagation_timeout + self.propagation_delay
    }
}

pub(crate) struct Lines<'t> {
    /// The number of the line and the value, by key.
    unread: BTreeMap<&'t str, (usize, &'t str)>,
    known: Vec<&'static str>,
}

impl<'t> Lines<'t> {
    fn parse(text: &'t str) -> Result<Self, ConfigError> {
        let mut unread = BTreeMap::new();
        let lines = (1..).zip(text.lines().map(str::trim));
        for (number, line) in lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#')) {
            let (key, value) = line.split_once('=').ok_or(ConfigError::Syntax(number))?;
            let value = value.trim();
            let unquoted =
                ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote));
            if unread.insert(key.trim(), (number, unquoted.unwrap_or(value))).is_some() {
                return Err(ConfigError::Syntax(number));
            }
        }
        Ok(Self { unread, known: Vec::new() })
    }

    pub fn optional<T>(
        &mut self,
        key: &'static str,
        expected: &'static str,
        parse: impl FnOnce(&'t str) -> Option<T>,
    ) -> Result<Option<T>, ConfigError> {
        self.known.push(key);
        let Some((_, text)) = self.unread.remove(key) else { return Ok(None) };
        parse(text).filter(|_| !text.is_empty()).map(Some).ok_or(ConfigError::Value { key, expected })
    }

    pub fn required<T>(
        &mut self,
        key: &'static str,
        expected: &'static str,
        parse: impl FnOnce(&'t str) -> Option<T>,
    ) -> Result<T, ConfigError> {
        self.optional(key, expected, parse)?.ok_or(ConfigError::Value { key, expected })
    }

    fn duration(&mut self, key: &'static str) -> Result<Option<Duration>, ConfigError> {
        let parse = |text| format::duration::parse_unsigned(text).ok().filter(|it| *it <= DURATION_MAX);
        self.optional(key, "a duration of up to 30m", parse)
    }
}

pub(crate) fn dns_name(text: &str) -> Option<String> {
    Name::from_ascii(text).ok().map(|_| text.trim_end_matches('.').to_ascii_lowercase())
}

/// Returns a URL to which paths can be appended.
pub(crate) fn base_url(text: &str) -> Option<String> {
    let url = Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme()))?;
    url.query().or(url.fragment()).is_none().then(|| url.as_str().trim_end_matches('/').to_owned())
}

pub(crate) fn token(text: &str) -> Option<String> {
    text.bytes().all(|byte| byte.is_ascii_graphic()).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_as_people_save_it() {
        let text = "# zone\r\nprovider = rfc2136\r\n\r\nserver=::1\nkey_name=Key.\nkey_secret=\"YQ==\"\n\
                    record_name=A.test.\nname_servers=a.test, [::1]:54,192.0.2.1:55,::2";

        let config = Config::parse(text).unwrap();

        let servers: Vec<String> = config.name_servers.iter().map(ToString::to_string).collect();
        assert_eq!(servers, ["a.test:53", "[::1]:54", "192.0.2.1:55", "[::2]:53"]);
        assert_eq!(config.record_name.as_deref(), Some("a.test"));
    }

    #[test]
    fn errors_name_the_remedy_and_quote_nothing() {
        for (text, expected) in [
            ("SECRET", "line 1 is not KEY=VALUE"),
            ("token=SECRET token=SECRET", "line 2"),
            ("provider=SECRET", "rfc2136, cloudflare or http"),
            ("provider=cloudflare token=", "token=…"),
            (
                "provider=cloudflare token=a SECRET==",
                "line 3 has an unknown key: this provider has provider, ",
            ),
            ("provider=cloudflare token=a propagation_timeout=31m", "up to 30m"),
            ("provider=http url=http://a.test/?SECRET", "without a query"),
            ("provider=http url=http://a.test username=SECRET", "password=…"),
            ("provider=rfc2136 server=a:SECRET", "HOST[:PORT]"),
            ("provider=rfc2136 server=a key_name=a key_secret=SECRET!", "Base64"),
            ("provider=rfc2136 server=a key_name=a key_secret=YQ== key_algorithm=hmac-md5", "hmac-sha256"),
        ] {
            let error = Config::parse(&text.replace(' ', "\n")).err().unwrap().to_string();

            assert!(error.contains(expected) && !error.contains("SECRET"), "{text}: {error}");
        }
    }
}
