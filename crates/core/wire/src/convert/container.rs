//! Conversion of container specs.

use bytes::Bytes;
use model::{ContainerSpec, Healthcheck, Privileges, Seccomp};

use crate::field::required;
use crate::{Error, pb};

messages! {
    ContainerSpec {
        image, labels, command, args, hostname, env, dir, user, groups, privileges, init, stop_signal, tty,
        open_stdin, read_only, mounts, stop_grace_period, healthcheck, hosts, dns, isolation, sysctls,
        capability_add, capability_drop, ulimits, oom_score_adj, secrets,
    }
    Privileges { seccomp, app_armor, no_new_privileges }
    Healthcheck { test, interval, timeout, start_period, start_interval, retries }
}

same!(Dns { nameservers, search, options });
same!(Ulimit { name, soft, hard });
same!(LogDriver { name, options });

nested!(Seccomp as pb::Seccomp);

impl From<&Seccomp> for pb::Seccomp {
    fn from(seccomp: &Seccomp) -> Self {
        use pb::seccomp::{Default, Profile, Unconfined};
        let profile = match seccomp {
            Seccomp::Default => Profile::Default(Default {}),
            Seccomp::Unconfined => Profile::Unconfined(Unconfined {}),
            Seccomp::Custom(json) => Profile::Custom(Bytes::copy_from_slice(json)),
        };
        Self { profile: Some(profile) }
    }
}

impl TryFrom<pb::Seccomp> for Seccomp {
    type Error = Error;

    fn try_from(seccomp: pb::Seccomp) -> Result<Self, Error> {
        use pb::seccomp::{Default, Profile, Unconfined};
        let pb::Seccomp { profile } = seccomp;
        Ok(match required(profile, "profile")? {
            Profile::Default(Default {}) => Self::Default,
            Profile::Unconfined(Unconfined {}) => Self::Unconfined,
            Profile::Custom(json) => Self::Custom(json.into()),
        })
    }
}
