//! The security options of a container (`--security-opt`).

use container::Seccomp;
use engine_json::container::HostConfig;

use crate::Error;

/// The parsed security options.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Security {
    pub seccomp: Seccomp,
    pub no_new_privileges: bool,
    pub apparmor: Option<String>,
}

/// Parses the security options.
pub(super) fn parse_options(config: &HostConfig) -> Result<Security, Error> {
    let mut security = Security::default();
    for option in &config.security_opt {
        let refuse = || Error::invalid(format!("invalid --security-opt 2: \"{option}\""));
        // The colon is Docker's deprecated separator.
        let (key, value) = match option.split_once('=').or_else(|| option.split_once(':')) {
            Some((key, value)) => (key, Some(value)),
            None => (option.as_str(), None),
        };
        match (key, value) {
            ("no-new-privileges", None) => security.no_new_privileges = true,
            ("no-new-privileges", Some(value)) => {
                security.no_new_privileges = value.parse().map_err(|_| refuse())?;
            }
            ("seccomp", Some(profile)) => security.seccomp = parse_seccomp(profile),
            ("apparmor", Some(profile)) => security.apparmor = Some(profile.to_owned()),
            // Containers have no SELinux labels, as in Docker without `selinux-enabled`.
            ("label", Some(_)) => {}
            ("writable-cgroups", Some("false")) => {}
            ("writable-cgroups", _) => {
                return Err(Error::invalid("writable-cgroups is not supported: use --privileged"));
            }
            ("disable", None) => return Err(refuse()),
            _ => return Err(Error::invalid(format!("invalid --security-opt 2: \"{option}\""))),
        }
    }
    Ok(security)
}

/// Parses the name of a predefined seccomp profile. Any other text is a profile itself.
pub fn parse_seccomp(text: &str) -> Seccomp {
    match text {
        "unconfined" => Seccomp::Unconfined,
        "builtin" | "default" => Seccomp::Default,
        profile => Seccomp::Profile(profile.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(options: &[&str]) -> Result<Security, Error> {
        let security_opt = options.iter().map(|option| (*option).to_owned()).collect();
        parse_options(&HostConfig { security_opt, ..HostConfig::default() })
    }

    #[test]
    fn security_options_are_parsed_with_both_separators() {
        let security = read(&["no-new-privileges", "seccomp=unconfined", "apparmor:mine", "label=disable"]);

        let expected =
            Security { seccomp: Seccomp::Unconfined, no_new_privileges: true, apparmor: Some("mine".into()) };
        assert_eq!(security, Ok(expected));
        assert!(!read(&["no-new-privileges:false"]).unwrap().no_new_privileges);
        let profile = "{\"defaultAction\":\"SCMP_ACT_ALLOW\"}";
        let option = format!("seccomp={profile}");
        assert_eq!(read(&[&option]).unwrap().seccomp, Seccomp::Profile(profile.into()));
    }

    #[test]
    fn unknown_security_options_are_refused() {
        for option in ["nonsense", "seccomp", "no-new-privileges=maybe", "x=y"] {
            let error = read(&[option]).unwrap_err();
            assert_eq!(error.message(), format!("invalid --security-opt 2: \"{option}\""));
        }
    }
}
