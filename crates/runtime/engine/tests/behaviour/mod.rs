//! Tests of the engine's behaviour, one fact per test.

mod attach;
mod create;
mod exec;
mod files;
mod full_disk;
mod health;
mod lifecycle;
mod mounts;
mod network;
mod networks;
mod recovery;
mod restart;
mod staging;
mod tasks;

use crate::host::Test;

/// All tests, in the order in which they run.
pub const TESTS: &[Test] = &[
    ("containers_are_named_found_and_inspected", create::containers_are_named_found_and_inspected),
    (
        "image_is_not_removed_from_under_a_new_container",
        create::image_is_not_removed_from_under_a_new_container,
    ),
    ("failed_create_leaves_nothing_behind", create::failed_create_leaves_nothing_behind),
    (
        "container_that_fails_to_start_stays_created_and_reports_the_error",
        create::container_that_fails_to_start_stays_created_and_reports_the_error,
    ),
    ("process_runs_with_the_configured_settings", create::process_runs_with_the_configured_settings),
    ("only_shareable_ipc_namespaces_can_be_joined", create::only_shareable_ipc_namespaces_can_be_joined),
    ("new_volumes_are_populated_from_the_image", mounts::new_volumes_are_populated_from_the_image),
    ("nocopy_and_subpath_are_respected", mounts::nocopy_and_subpath_are_respected),
    (
        "anonymous_volumes_are_removed_with_their_container",
        mounts::anonymous_volumes_are_removed_with_their_container,
    ),
    ("volumes_in_use_are_not_removed", mounts::volumes_in_use_are_not_removed),
    ("containers_share_the_volumes_of_another", mounts::containers_share_the_volumes_of_another),
    ("host_directories_are_created_and_bind_mounted", mounts::host_directories_are_created_and_bind_mounted),
    ("volumes_are_exported_and_imported", mounts::volumes_are_exported_and_imported),
    (
        "staging_copy_is_of_one_instant_and_keeps_a_pause",
        staging::staging_copy_is_of_one_instant_and_keeps_a_pause,
    ),
    (
        "freeze_ends_at_the_deadline_and_without_its_daemon",
        staging::freeze_ends_at_the_deadline_and_without_its_daemon,
    ),
    ("image_mounts_are_read_only", mounts::image_mounts_are_read_only),
    (
        "published_ports_are_forwarded_to_the_container",
        network::published_ports_are_forwarded_to_the_container,
    ),
    (
        "port_in_use_is_refused_or_skipped_within_a_range",
        network::port_in_use_is_refused_or_skipped_within_a_range,
    ),
    (
        "network_mode_determines_the_visible_interfaces",
        network::network_mode_determines_the_visible_interfaces,
    ),
    ("containers_find_each_other_on_their_networks", networks::containers_find_each_other_on_their_networks),
    ("networks_are_connected_and_disconnected", networks::networks_are_connected_and_disconnected),
    ("containers_are_only_on_the_named_networks", networks::containers_are_only_on_the_named_networks),
    (
        "container_with_networking_disabled_has_only_loopback",
        networks::container_with_networking_disabled_has_only_loopback,
    ),
    ("containers_get_the_requested_addresses", networks::containers_get_the_requested_addresses),
    (
        "ports_are_published_on_the_host_binding_address_of_the_network",
        networks::ports_are_published_on_the_host_binding_address_of_the_network,
    ),
    ("containers_join_networks_of_the_cluster", networks::containers_join_networks_of_the_cluster),
    (
        "restart_on_a_cluster_network_waits_for_a_manager",
        networks::restart_on_a_cluster_network_waits_for_a_manager,
    ),
    ("invalid_lifecycle_operations_are_refused", lifecycle::invalid_lifecycle_operations_are_refused),
    (
        "containers_are_stopped_by_signals_and_restarted",
        lifecycle::containers_are_stopped_by_signals_and_restarted,
    ),
    ("names_and_limits_change", lifecycle::names_and_limits_change),
    ("containers_are_listed_newest_first", lifecycle::containers_are_listed_newest_first),
    ("files_of_a_container_are_found_on_the_host", lifecycle::files_of_a_container_are_found_on_the_host),
    ("unknown_users_are_refused_as_docker_does", lifecycle::unknown_users_are_refused_as_docker_does),
    ("processes_are_listed_as_ps_does", lifecycle::processes_are_listed_as_ps_does),
    ("unused_containers_are_pruned", lifecycle::unused_containers_are_pruned),
    (
        "many_containers_are_created_and_removed_concurrently",
        lifecycle::many_containers_are_created_and_removed_concurrently,
    ),
    (
        "files_are_copied_to_and_from_running_and_stopped_containers",
        files::files_are_copied_to_and_from_running_and_stopped_containers,
    ),
    ("copy_to_read_only_or_invalid_paths_is_refused", files::copy_to_read_only_or_invalid_paths_is_refused),
    (
        "partially_created_and_partially_removed_containers_are_cleaned_up",
        recovery::partially_created_and_partially_removed_containers_are_cleaned_up,
    ),
    ("interrupted_auto_removal_is_completed", recovery::interrupted_auto_removal_is_completed),
    (
        "shared_volumes_of_a_partially_removed_container_are_kept",
        recovery::shared_volumes_of_a_partially_removed_container_are_kept,
    ),
    ("restart_is_retried_when_disk_space_is_free", full_disk::restart_is_retried_when_disk_space_is_free),
    (
        "manual_stop_is_persisted_when_disk_space_is_free",
        full_disk::manual_stop_is_persisted_when_disk_space_is_free,
    ),
    (
        "container_created_on_a_nearly_full_disk_survives_a_restart",
        full_disk::container_created_on_a_nearly_full_disk_survives_a_restart,
    ),
    (
        "containers_that_cannot_be_read_are_shown_and_kept",
        recovery::containers_that_cannot_be_read_are_shown_and_kept,
    ),
    (
        "running_containers_are_recovered_with_their_resources",
        recovery::running_containers_are_recovered_with_their_resources,
    ),
    ("task_containers_are_managed_by_their_service", tasks::task_containers_are_managed_by_their_service),
    ("task_without_its_bound_copy_creates_nothing", tasks::task_without_its_bound_copy_creates_nothing),
    (
        "missing_program_leaves_no_volume_unless_it_is_in_one",
        tasks::missing_program_leaves_no_volume_unless_it_is_in_one,
    ),
    ("only_live_tasks_keep_the_options_of_a_volume", tasks::only_live_tasks_keep_the_options_of_a_volume),
    ("task_of_an_earlier_daemon_is_known_to_have_run", tasks::task_of_an_earlier_daemon_is_known_to_have_run),
    ("tasks_may_share_the_hosts_network", tasks::tasks_may_share_the_hosts_network),
    (
        "removal_of_a_stopping_task_does_not_extend_its_grace_period",
        tasks::removal_of_a_stopping_task_does_not_extend_its_grace_period,
    ),
    ("exec_reports_output_and_exit_code", exec::exec_reports_output_and_exit_code),
    ("execs_emit_events", exec::execs_emit_events),
    ("exec_start_failure_is_reported", exec::exec_start_failure_is_reported),
    ("exec_reads_stdin_until_eof", exec::exec_reads_stdin_until_eof),
    ("exec_runs_with_the_configured_settings", exec::exec_runs_with_the_configured_settings),
    ("exec_tty_is_resized_and_detached", exec::exec_tty_is_resized_and_detached),
    ("exec_needs_a_running_container", exec::exec_needs_a_running_container),
    ("commands_outlive_the_daemon", exec::commands_outlive_the_daemon),
    (
        "client_attached_before_start_receives_all_output",
        attach::client_attached_before_start_receives_all_output,
    ),
    ("earlier_output_comes_first", attach::earlier_output_comes_first),
    ("stdin_once_closes_stdin_with_its_client", attach::stdin_once_closes_stdin_with_its_client),
    ("detach_keys_detach_from_a_tty", attach::detach_keys_detach_from_a_tty),
    ("logs_respect_the_request_options", attach::logs_respect_the_request_options),
    ("stats_match_the_kernel_counters", attach::stats_match_the_kernel_counters),
    ("health_follows_the_check", health::health_follows_the_check),
    ("checks_that_hang_are_killed", health::checks_that_hang_are_killed),
    ("containers_without_a_check_have_no_health", health::containers_without_a_check_have_no_health),
    ("health_checks_continue_after_a_daemon_restart", health::health_checks_continue_after_a_daemon_restart),
    (
        "failed_containers_restart_up_to_the_retry_limit",
        restart::failed_containers_restart_up_to_the_retry_limit,
    ),
    ("manually_stopped_container_stays_stopped", restart::manually_stopped_container_stays_stopped),
    (
        "restarting_containers_can_be_stopped_and_removed",
        restart::restarting_containers_can_be_stopped_and_removed,
    ),
    (
        "restarted_daemon_adopts_running_containers_and_applies_restart_policies",
        restart::restarted_daemon_adopts_running_containers_and_applies_restart_policies,
    ),
    ("wait_conditions_work_with_auto_remove", restart::wait_conditions_work_with_auto_remove),
];
