//! The keys of a backup policy.

use super::{Key, Table, ValueSyntax, short_syntax, supported};

pub(super) static OF_VOLUME: Table =
    Table { keys: KEYS, parse_short: Some(short_syntax::backup), identity: &[] };
/// It lacks the last key, `service`.
pub(super) static OF_SERVICE: Table =
    Table { keys: KEYS.split_at(KEYS.len() - 1).0, parse_short: Some(short_syntax::backup), identity: &[] };
const KEYS: &[Key] = &[
    supported("enabled", ValueSyntax::Boolean, "false", "`false` excludes the volume from backups"),
    supported(
        "schedule",
        ValueSyntax::Scalar,
        "\"0 * * * *\"",
        "a cron expression in UTC; by default, that of the target",
    ),
    supported(
        "keep",
        ValueSyntax::Scalar,
        "3 24h 14d 8w",
        "the number of newest backups, and of hours, days, weeks, months (`m`) and years (`y`) with one",
    ),
    supported("max_pause", ValueSyntax::Scalar, "10s", "the longest freeze of the writers; 5s by default"),
    supported("mode", ValueSyntax::Scalar, "live", "`freeze`, or `live` for files that do not change"),
    supported(
        "command",
        ValueSyntax::Scalar,
        "pg_dumpall",
        "a shell command in a task, whose output is saved instead of the files",
    ),
    supported(
        "restore_command",
        ValueSyntax::Scalar,
        "psql",
        "a shell command in a task, which reads that output",
    ),
    supported(
        "service",
        ValueSyntax::Scalar,
        "user",
        "the service that runs the commands, if several mount the volume",
    ),
];
