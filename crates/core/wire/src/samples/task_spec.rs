//! Random task templates.

use super::*;

fn mount() -> BoxedStrategy<Mount> {
    let bind = (text(), any::<[bool; 4]>()).prop_map(|(propagation, flags)| {
        let [non_recursive, create_mountpoint, read_only_non_recursive, read_only_force_recursive] = flags;
        MountKind::Bind(BindOptions {
            propagation,
            non_recursive,
            create_mountpoint,
            read_only_non_recursive,
            read_only_force_recursive,
        })
    });
    let volume = (any::<bool>(), labels(), text(), maybe((text(), labels()))).prop_map(
        |(no_copy, labels, subpath, driver)| {
            MountKind::Volume(VolumeOptions { no_copy, labels, subpath, driver })
        },
    );
    let tmpfs = (any::<u64>(), any::<u32>(), vec(texts(), 0..3))
        .prop_map(|(size_bytes, mode, options)| MountKind::Tmpfs(TmpfsOptions { size_bytes, mode, options }));
    let image = text().prop_map(|subpath| MountKind::Image { subpath });
    (prop_oneof![bind, volume, tmpfs, image], text(), text(), any::<bool>(), text())
        .prop_map(|(kind, source, target, read_only, consistency)| Mount {
            kind,
            source,
            target,
            read_only,
            consistency,
        })
        .boxed()
}

fn privileges() -> BoxedStrategy<Privileges> {
    let seccomp = prop_oneof![
        Just(Seccomp::Default),
        Just(Seccomp::Unconfined),
        any::<Vec<u8>>().prop_map(Seccomp::Custom)
    ];
    let app_armor = select(vec![AppArmor::Default, AppArmor::Disabled]);
    (maybe(seccomp), maybe(app_armor), any::<bool>())
        .prop_map(|(seccomp, app_armor, no_new_privileges)| Privileges {
            seccomp,
            app_armor,
            no_new_privileges,
        })
        .boxed()
}

fn healthcheck() -> BoxedStrategy<Healthcheck> {
    (texts(), span(), span(), span(), span(), any::<u32>())
        .prop_map(|(test, interval, timeout, start_period, start_interval, retries)| Healthcheck {
            test,
            interval,
            timeout,
            start_period,
            start_interval,
            retries,
        })
        .boxed()
}

fn container_spec() -> BoxedStrategy<ContainerSpec> {
    let ulimit =
        (text(), any::<i64>(), any::<i64>()).prop_map(|(name, soft, hard)| Ulimit { name, soft, hard });
    let dns = (texts(), texts(), texts()).prop_map(|(nameservers, search, options)| Dns {
        nameservers,
        search,
        options,
    });
    let strings = (text(), text(), text(), text(), text(), text());
    let lists = (texts(), texts(), texts(), texts(), texts(), texts(), texts());
    let flags = (any::<Option<bool>>(), any::<[bool; 3]>(), any::<i64>());
    let parts = (
        labels(),
        maybe(privileges()),
        vec(mount(), 0..3),
        maybe(span()),
        maybe(healthcheck()),
        maybe(dns),
        labels(),
        vec(ulimit, 0..3),
        vec(secret_mount(), 0..3),
    );
    (strings, lists, flags, parts)
        .prop_map(|(strings, lists, flags, parts)| {
            let (image, hostname, dir, user, stop_signal, isolation) = strings;
            let (command, args, env, groups, hosts, capability_add, capability_drop) = lists;
            let (init, [tty, open_stdin, read_only], oom_score_adj) = flags;
            let (labels, privileges, mounts, stop_grace_period, healthcheck, dns, sysctls, ulimits, secrets) =
                parts;
            ContainerSpec {
                image,
                labels: labels.into(),
                command,
                args,
                hostname,
                env,
                dir,
                user,
                groups,
                privileges,
                init,
                stop_signal,
                tty,
                open_stdin,
                read_only,
                mounts,
                stop_grace_period,
                healthcheck,
                hosts,
                dns,
                isolation,
                sysctls,
                capability_add,
                capability_drop,
                ulimits,
                oom_score_adj,
                secrets,
            }
        })
        .boxed()
}

fn resources() -> BoxedStrategy<Resources> {
    let limits = any::<(u64, u64, u64)>().prop_map(|(nano_cpus, memory_bytes, pids)| Limits {
        nano_cpus,
        memory_bytes,
        pids,
    });
    let reservations = (any::<u64>(), any::<u64>(), generic())
        .prop_map(|(nano_cpus, memory_bytes, generic)| Reservations { nano_cpus, memory_bytes, generic });
    (
        maybe(limits),
        maybe(reservations),
        maybe(any::<i64>().prop_map(model::SwapLimit::from_signed)),
        any::<Option<u64>>(),
    )
        .prop_map(|(limits, reservations, swap, swappiness)| Resources {
            limits,
            reservations,
            swap,
            swappiness,
        })
        .boxed()
}

fn restart() -> BoxedStrategy<RestartPolicy> {
    let condition = select(vec![RestartCondition::None, RestartCondition::OnFailure, RestartCondition::Any]);
    (condition, maybe(span()), any::<u64>(), maybe(span()))
        .prop_map(|(condition, delay, max_attempts, window)| RestartPolicy {
            condition,
            delay,
            max_attempts,
            window,
        })
        .boxed()
}

fn placement() -> BoxedStrategy<Placement> {
    (texts(), texts(), any::<u64>(), vec(platform(), 0..3))
        .prop_map(|(constraints, spread, max_replicas, platforms)| Placement {
            constraints,
            spread,
            max_replicas,
            platforms,
        })
        .boxed()
}

pub(super) fn task_spec() -> BoxedStrategy<TaskSpec> {
    let attachment = (text(), texts(), labels())
        .prop_map(|(target, aliases, driver_opts)| NetworkAttachment { target, aliases, driver_opts });
    let optional = (maybe(resources()), maybe(restart()), maybe(placement()), maybe(log_driver()));
    (container_spec(), optional, vec(attachment, 0..3), any::<u64>())
        .prop_map(|(container, (resources, restart, placement, log_driver), networks, force_update)| {
            TaskSpec { container, resources, restart, placement, networks, log_driver, force_update }
        })
        .boxed()
}
