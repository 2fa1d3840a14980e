//! Settings for image registries, and the proxies through which the daemon reaches other servers.

use anyhow::{Context, ensure};
use http_client::{NoProxy, Proxies, ProxyUrl};
use image::Limits;
use serde::Deserialize;
use std::collections::BTreeSet;

use super::ConfigFile;
use crate::lab_command::{CLOSED_LAB_HINT, CLOSED_LAB_VARIABLE};

/// Limit for the numbers of parallel transfers and of attempts; higher ones make no difference.
const COUNT_MAX: u32 = 1 << 16;

/// Flags for image registries.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct RegistryArgs {
    /// A registry (HOST, HOST:PORT, or a network such as 10.0.0.0/8) that may have any certificate, or no TLS; repeatable.
    #[arg(long = "insecure-registry", value_name = "REGISTRY")]
    insecure_registries: Vec<String>,
    /// A mirror of Docker Hub, such as https://mirror.example.com; repeatable.
    #[arg(long = "registry-mirror", value_name = "URL")]
    registry_mirrors: Vec<String>,
    /// The proxy for requests of the daemon without TLS [env: HTTP_PROXY].
    #[arg(long, value_name = "URL")]
    http_proxy: Option<String>,
    /// The proxy for requests of the daemon with TLS [env: HTTPS_PROXY].
    #[arg(long, value_name = "URL")]
    https_proxy: Option<String>,
    /// The hosts, domains and networks that are reached without a proxy, separated by commas [env: NO_PROXY].
    #[arg(long, value_name = "LIST")]
    no_proxy: Option<String>,
    /// The number of layers that are downloaded at the same time [default: 3].
    #[arg(long, value_name = "NUMBER")]
    max_concurrent_downloads: Option<u32>,
    /// The number of layers that a push uploads at the same time [default: 5].
    #[arg(long, value_name = "NUMBER")]
    max_concurrent_uploads: Option<u32>,
    /// The number of attempts for each request of a pull [default: 5].
    #[arg(long, value_name = "NUMBER")]
    max_download_attempts: Option<u32>,
    /// The size up to which unpacked layers are accepted, whatever their compression ratio [default: 64GiB, and 1GiB above a ratio of 200].
    #[arg(long, value_name = "SIZE")]
    max_layer_size: Option<String>,
}

/// The value of the key `proxies`.
#[derive(Debug, Default, Deserialize)]
#[serde(
    rename_all = "kebab-case",
    deny_unknown_fields,
    expecting = "an object with http-proxy, https-proxy and no-proxy"
)]
struct ProxyKeys {
    http_proxy: Option<String>,
    https_proxy: Option<String>,
    no_proxy: Option<String>,
}

/// Settings for image registries.
#[derive(Debug, Clone, PartialEq)]
pub struct RegistryConfig {
    client: image::RegistryConfig,
    limits: Limits,
    parallel_downloads: usize,
    parallel_uploads: usize,
}

impl RegistryConfig {
    pub fn read(args: RegistryArgs, file: &mut ConfigFile) -> anyhow::Result<Self> {
        Self::read_with_environment(args, file, &|name| std::env::var(name).ok())
    }

    fn read_with_environment(
        args: RegistryArgs,
        file: &mut ConfigFile,
        environment: &dyn Fn(&str) -> Option<String>,
    ) -> anyhow::Result<Self> {
        let default = image::Config::default();
        // As in Docker, 0 stands for the default.
        let mut count = |key, flag| {
            anyhow::Ok(
                file.value::<u32>(key, flag)?.filter(|count| *count > 0).map(|count| count.min(COUNT_MAX)),
            )
        };
        let attempts = count("max-download-attempts", args.max_download_attempts)?;
        let downloads = count("max-concurrent-downloads", args.max_concurrent_downloads)?;
        let uploads = count("max-concurrent-uploads", args.max_concurrent_uploads)?;
        let RegistryArgs { http_proxy, https_proxy, no_proxy, .. } = args;
        let client = image::RegistryConfig {
            insecure_registries: read_insecure_registries(args.insecure_registries, file)?,
            mirrors: file.parse_list("registry-mirrors", args.registry_mirrors, parse_entry)?,
            proxies: read_proxies(ProxyKeys { http_proxy, https_proxy, no_proxy }, file, environment)?,
            download_attempts_max: attempts.unwrap_or(default.registry.download_attempts_max),
            unreachable_hint: environment(CLOSED_LAB_VARIABLE).map(|_| CLOSED_LAB_HINT),
            ..default.registry
        };
        Ok(Self {
            client,
            limits: file.parse("max-layer-size", args.max_layer_size, parse_limits)?.unwrap_or_default(),
            parallel_downloads: downloads.map_or(default.parallel_layers, |count| count as usize),
            parallel_uploads: uploads.map_or(default.parallel_uploads, |count| count as usize),
        })
    }

    pub fn proxies(&self) -> &Proxies {
        &self.client.proxies
    }

    /// Returns `host[:port]` of the servers that answer pulls in place of registries.
    pub fn mirror_and_proxy_hosts(&self) -> BTreeSet<String> {
        let Proxies { http, https, no_proxy: _ } = self.proxies();
        let proxies = http.iter().chain(https).map(ToString::to_string);
        let urls = self.client.mirrors.iter().map(ToString::to_string).chain(proxies);
        let host = |url: String| Some(url.split('/').nth(2)?.rsplit('@').next()?.to_owned());
        urls.filter_map(host).collect()
    }

    /// Returns the configuration of the image store, without its directory and its peers.
    pub fn image_config(&self) -> image::Config {
        image::Config {
            registry: self.client.clone(),
            limits: self.limits,
            parallel_layers: self.parallel_downloads,
            parallel_uploads: self.parallel_uploads,
            ..image::Config::default()
        }
    }
}

/// An invalid entry is only a warning: it matches no registry, and earlier versions started with it.
fn read_insecure_registries<T>(flags: Vec<String>, file: &mut ConfigFile) -> anyhow::Result<Vec<T>>
where
    T: std::str::FromStr<Err: std::error::Error + Send + Sync + 'static>,
{
    const KEY: &str = "insecure-registries";
    let entries = file.parse_list(KEY, flags, Ok)?.into_iter().map(parse_entry);
    Ok(entries
        .filter_map(|entry| entry.map_err(|error| file.warn(KEY, &format!("{error:#}"))).ok())
        .collect())
}

/// Parses an entry of a list. An error names it, without the credentials that it may have.
fn parse_entry<T>(text: String) -> anyhow::Result<T>
where
    T: std::str::FromStr<Err: std::error::Error + Send + Sync + 'static>,
{
    let shown = text.rsplit_once('@').map_or_else(|| text.clone(), |(_, host)| format!("xxxxx@{host}"));
    text.parse().with_context(|| format!("{shown:?}"))
}

fn parse_limits(text: String) -> anyhow::Result<Limits> {
    let bytes = format::size::parse(&text).ok().and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(0);
    ensure!(bytes > 0, "{text:?}: expected a size such as 200GiB");
    Ok(Limits::for_layer_size(bytes))
}

/// Reads each value from its flag, or else from the file, or else from the environment.
fn read_proxies(
    flags: ProxyKeys,
    file: &mut ConfigFile,
    environment: &dyn Fn(&str) -> Option<String>,
) -> anyhow::Result<Proxies> {
    let keys = file.parse("proxies", None, |keys: ProxyKeys| {
        Ok((
            parse_proxy("http-proxy", keys.http_proxy)?,
            parse_proxy("https-proxy", keys.https_proxy)?,
            keys.no_proxy,
        ))
    })?;
    let (http, https, no_proxy) = keys.unwrap_or_default();
    let variable = |name: &str| {
        [name, &name.to_lowercase()].into_iter().find_map(|name| environment(name).filter(is_set))
    };
    let mut proxy = |flag: Option<ProxyUrl>, key: Option<ProxyUrl>, name: &str| {
        flag.or(key).or_else(|| {
            let (name, text) =
                [name, "ALL_PROXY"].into_iter().find_map(|name| Some((name, variable(name)?)))?;
            // The variables are there for other programs too, and must not keep the daemon from starting.
            let warn = |error: &_| file.warn("proxies", &format!("the variable {name} is ignored: {error}"));
            text.parse::<ProxyUrl>().inspect_err(warn).ok()
        })
    };
    let no_proxy = flags.no_proxy.filter(is_set).or(no_proxy.filter(is_set)).or_else(|| variable("NO_PROXY"));
    Ok(Proxies {
        http: proxy(parse_proxy("--http-proxy", flags.http_proxy)?, http, "HTTP_PROXY"),
        https: proxy(parse_proxy("--https-proxy", flags.https_proxy)?, https, "HTTPS_PROXY"),
        no_proxy: NoProxy::parse(&no_proxy.unwrap_or_default()),
    })
}

fn parse_proxy(name: &'static str, text: Option<String>) -> anyhow::Result<Option<ProxyUrl>> {
    text.filter(is_set).map(|text| text.parse()).transpose().context(name)
}

fn is_set<T: AsRef<str>>(text: &T) -> bool {
    !text.as_ref().trim().is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the settings with the warnings, or the error.
    fn read(
        json: &str,
        args: RegistryArgs,
        variables: &[(&str, &str)],
    ) -> Result<(image::Config, Vec<String>), String> {
        let mut file = ConfigFile::from_json(json);
        let environment =
            |name: &str| variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
        let config = RegistryConfig::read_with_environment(args, &mut file, &environment);
        Ok((config.map_err(|error| format!("{error:#}"))?.image_config(), file.finish().unwrap()))
    }

    #[test]
    fn keys_of_docker_configure_the_image_store() {
        let json = r#"{"registry-mirrors": ["https://mirror.example"], "insecure-registries": ["10.0.0.0/8"],
            "max-concurrent-downloads": 10, "max-concurrent-uploads": 0, "max-download-attempts": 2,
            "max-layer-size": "200GiB"}"#;

        let (config, warnings) = read(json, RegistryArgs::default(), &[]).unwrap();

        assert_eq!(config.registry.mirrors, ["https://mirror.example/".parse().unwrap()]);
        assert_eq!(config.registry.insecure_registries, ["10.0.0.0/8".parse().unwrap()]);
        assert_eq!((config.parallel_layers, config.parallel_uploads), (10, 5));
        assert_eq!(config.registry.download_attempts_max, 2);
        assert_eq!((config.limits.layer_bytes_max, config.limits.ratio_free_bytes), (200 << 30, 200 << 30));
        assert!(config.limits.archive_bytes_max > 200 << 30);
        assert_eq!(warnings, [""; 0]);
    }

    #[test]
    fn hosts_of_mirrors_and_proxies_have_no_credentials() {
        let json = r#"{"registry-mirrors": ["http://[::1]:5001/hub", "https://mirror.example"],
            "proxies": {"https-proxy": "http://me:secret@localhost:3128"}}"#;
        let mut file = ConfigFile::from_json(json);

        let config = RegistryConfig::read_with_environment(RegistryArgs::default(), &mut file, &|_| None);

        let hosts = Vec::from_iter(config.unwrap().mirror_and_proxy_hosts());
        assert_eq!(hosts, ["[::1]:5001", "localhost:3128", "mirror.example"]);
    }

    #[test]
    fn proxy_precedence_is_flags_then_file_then_environment() {
        let proxies = |json: &str, flag: Option<&str>, variables: &[(&str, &str)]| {
            let args = RegistryArgs { http_proxy: flag.map(str::to_owned), ..RegistryArgs::default() };
            let Proxies { http, https, no_proxy } = read(json, args, variables).unwrap().0.registry.proxies;
            format!("{http:?} {https:?} {no_proxy}")
        };
        let json = r#"{"proxies": {"http-proxy": "file:1", "https-proxy": "", "no-proxy": "a.lan"}}"#;
        let variables = [
            ("HTTP_PROXY", "upper:1"),
            ("http_proxy", "lower:1"),
            ("all_proxy", "all:1"),
            ("no_proxy", "b.lan"),
        ];

        assert_eq!(proxies("{}", None, &[]), "None None ");
        assert_eq!(proxies("{}", None, &variables), "Some(http://upper:1) Some(http://all:1) b.lan");
        assert_eq!(proxies(json, None, &variables), "Some(http://file:1) Some(http://all:1) a.lan");
        assert_eq!(proxies(json, Some("flag:1"), &[]), "Some(http://flag:1) None a.lan");
    }

    #[test]
    fn invalid_insecure_registry_is_a_warning() {
        let json = r#"{"insecure-registries": ["10.0.0.0/33", "a.lan"]}"#;

        let (config, warnings) = read(json, RegistryArgs::default(), &[]).unwrap();

        assert_eq!(config.registry.insecure_registries, ["a.lan".parse().unwrap()]);
        assert!(warnings[0].contains(r#""10.0.0.0/33": expected HOST, HOST:PORT or"#), "{warnings:?}");
    }

    #[test]
    fn invalid_variable_is_a_warning() {
        let (_, warnings) = read("{}", RegistryArgs::default(), &[("HTTPS_PROXY", "ftp://a")]).unwrap();

        assert!(warnings[0].contains("the variable HTTPS_PROXY is ignored: expected a URL"), "{warnings:?}");
    }

    #[test]
    fn invalid_values_are_reported_with_key_and_remedy_and_without_passwords() {
        for (json, expected) in [
            (r#"{"registry-mirrors": ["a.lan"]}"#, r#""registry-mirrors": "a.lan": expected a URL such as"#),
            (r#"{"registry-mirrors": ["https://u:secret@a.lan"]}"#, "without credentials"),
            (
                r#"{"proxies": {"http-proxy": "ftp://u:secret@a"}}"#,
                r#""proxies": http-proxy: expected a URL"#,
            ),
            (r#"{"proxies": {"httpProxy": "a"}}"#, "expected one of `http-proxy`"),
            (r#"{"max-layer-size": "large"}"#, r#""max-layer-size": "large": expected a size"#),
            (r#"{"max-download-attempts": -1}"#, r#""max-download-attempts": invalid value"#),
        ] {
            let error = read(json, RegistryArgs::default(), &[]).unwrap_err();

            assert!(error.starts_with("daemon.json: ") && error.contains(expected), "{error}");
            assert!(!error.contains("secret"), "{error}");
        }
    }
}
