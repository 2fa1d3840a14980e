//! The texts about schedules and runs in the output of commands.

use client::{Context, Error, Route};
use engine_json::{Run, ScheduleStatus, Service, ServiceLabels, ServiceSpec, Time};
use format::{Listing, capitalized, duration, short_id};
use serde_json::{Value, json};

use crate::task::Options;

/// The maximum number of task ids in a cell, without `--no-trunc`.
const TASKS_SHOWN_MAX: usize = 2;

/// Fetches the runs of a service, newest first.
pub(super) async fn fetch_runs(context: &Context, service: &Service) -> Result<Vec<Run>, Error> {
    context.engine.get(Route::new(format!("/drover/services/{}/runs", service.id))).await
}

/// Returns the next due time, and the time until then.
pub(super) fn next_run(status: &ScheduleStatus, now: Time) -> String {
    match status.next_run_at {
        Some(time) if time <= now => format!("{time} (due)"),
        Some(time) => format!("{time} (in {})", duration::human(time.since(now)).to_lowercase()),
        None if status.paused => "paused".to_owned(),
        None => "never".to_owned(),
    }
}

/// Prints the next due times of a new or changed schedule to standard error.
pub(crate) fn print_preview(context: &mut Context, spec: &ServiceSpec, current: Option<&Service>) {
    if let Some(line) = preview(spec, current.map(|service| &service.spec), context.console.now()) {
        context.console.write_error_line(&line);
    }
}

fn preview(spec: &ServiceSpec, current: Option<&ServiceSpec>, now: Time) -> Option<String> {
    let now_seconds = now.nanoseconds() / 1_000_000_000;
    let describe = |spec: &ServiceSpec| {
        ServiceLabels::from(spec.labels.clone()).extensions().schedule.preview(now_seconds)
    };
    let text = describe(spec)?;
    if current.and_then(describe).as_ref() == Some(&text) {
        return None;
    }
    Some(if spec.name.is_empty() { text } else { format!("service {}: {text}", spec.name) })
}

/// Returns the state of a run as words.
pub(super) fn state_text(state: &str) -> String {
    state.replace('_', " ")
}

/// Returns the section of `service inspect --pretty`.
pub(super) fn section(status: &ScheduleStatus, now: Time) -> String {
    let last_result = Some(state_text(&status.last_result)).filter(|text| !text.is_empty());
    let fields = [
        ("Time Zone", Some(status.time_zone.clone())),
        ("Overlap", Some(status.overlap.clone())),
        ("Deadline", status.deadline.map(duration::go_duration)),
        ("Timeout", status.timeout.map(duration::go_duration)),
        ("Next Run", Some(next_run(status, now))),
        ("Last Result", last_result),
        ("Last Success", status.last_success_at.map(whole_seconds)),
    ];
    let lines = fields.into_iter().filter_map(|(name, value)| Some(format!("\n {name}:\t{}", value?)));
    format!("Schedule:\t{}{}", status.expression, lines.collect::<String>())
}

/// Returns the time that a run has taken so far, in tenths of a second; an empty text if it has not started.
pub(super) fn run_duration(run: &Run, now: Time) -> String {
    let Some(start) = run.started_at else { return String::new() };
    let tenths = run.finished_at.unwrap_or(now).since(start).as_millis() / 100;
    duration::go_duration(i64::try_from(tenths * 100_000_000).unwrap_or(i64::MAX))
}

/// Fetches the runs of services as a list.
pub(super) async fn run_listing(
    context: &Context,
    services: &[&Service],
    options: &Options,
) -> Result<Listing, Error> {
    let mut rows = Vec::new();
    for service in services {
        let runs = fetch_runs(context, service).await?;
        rows.extend(runs.iter().map(|run| row(&service.spec.name, run, options, context.console.now())));
    }
    let columns = &[
        ("Service", "SERVICE"),
        ("Run", "RUN"),
        ("Due", "DUE"),
        ("State", "STATE"),
        ("ExitCode", "EXIT"),
        ("Duration", "DURATION"),
        ("Tasks", "TASKS"),
        ("Message", "MESSAGE"),
    ];
    Ok(Listing { columns, extra: &[], rows })
}

fn row(service: &str, run: &Run, options: &Options, now: Time) -> Value {
    let tasks = if options.no_trunc {
        run.tasks.join(",")
    } else {
        let ids = run.tasks.iter().take(TASKS_SHOWN_MAX).map(|id| short_id(id));
        ids.chain((run.tasks.len() > TASKS_SHOWN_MAX).then_some("…")).collect::<Vec<_>>().join(",")
    };
    let repetitions = match run.count {
        0 | 1 => String::new(),
        count => format!(" ({count} times, until {})", run.last_due_at),
    };
    json!({
        "Service": service,
        "Run": run.number,
        "Due": whole_seconds(run.due_at) + if run.manual { " (manual)" } else { "" },
        "State": capitalized(&state_text(&run.state)),
        "ExitCode": run.exit_code.map(|code| code.to_string()).unwrap_or_default(),
        "Duration": run_duration(run, now),
        "Tasks": tasks,
        "Message": format!("{}{repetitions}", run.message),
    })
}

fn whole_seconds(time: Time) -> String {
    format!("{}Z", time.to_string().split(['.', 'Z']).next().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(zone: &str) -> ServiceSpec {
        let labels = [(label::SCHEDULE.name, "30 2 * * * *"), (label::SCHEDULE_TIMEZONE.name, zone)];
        let labels = labels.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        ServiceSpec { name: "dump".into(), labels, ..ServiceSpec::default() }
    }

    #[test]
    fn new_or_changed_schedule_is_shown_in_its_zone() {
        let now = "2030-01-01T00:00:00Z".parse::<Time>().unwrap();
        let (spec, other) = (job("Etc/GMT+2"), job("UTC"));
        let line = "service dump: the schedule \"30 2 * * * *\" in Etc/GMT+2 is next due \
                    Mon 2029-12-31 22:02:30-02:00, Mon 2029-12-31 23:02:30-02:00, Tue 2030-01-01 00:02:30-02:00";

        assert_eq!(preview(&spec, None, now).as_deref(), Some(line));
        assert_eq!(preview(&spec, Some(&other), now).as_deref(), Some(line));
        assert_eq!(preview(&spec, Some(&spec), now), None);
        assert_eq!(preview(&ServiceSpec::default(), Some(&spec), now), None);
    }
}
