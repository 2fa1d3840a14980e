//! Conversion of the `triggers` of a job to the labels of a schedule.

use engine_json::Labels;

use super::Namespace;
use crate::jobs::is_job;
use crate::location::{Diagnostics, Problem};
use crate::yaml::Node;

pub(super) fn add_labels(labels: &mut Labels, node: &Node) -> Result<(), Problem> {
    let Some(triggers) = node.get("triggers") else { return Ok(()) };
    if labels.contains_key(label::SCHEDULE.name) {
        return Err(triggers.problem("`deploy` sets a schedule too: remove one of them"));
    }
    let (is_manual, schedules) = (triggers.read("manual", Node::boolean)?, triggers.items_of("schedule"));
    let Some(first) = schedules.first() else {
        if is_manual != Some(true) {
            return Err(triggers.problem("a job needs `triggers` with `manual: true` or a `schedule`"));
        }
        labels.insert(label::SCHEDULE.name.to_owned(), "@manual".to_owned());
        return Ok(());
    };
    let common_options = options(first)?;
    let mut expressions = Vec::new();
    for schedule in schedules {
        if options(schedule)? != common_options {
            return Err(schedule
                .problem("the schedules of a job may differ only in `cron`: add another job for this one"));
        }
        match schedule.text_of("cron") {
            cron if cron.is_empty() => {
                return Err(schedule.problem("the schedule needs a cron expression, such as \"0 3 * * *\""));
            }
            cron => expressions.push(cron),
        }
    }
    labels.insert(label::SCHEDULE.name.to_owned(), expressions.join("; "));
    labels.extend(common_options);
    if is_manual == Some(false) {
        labels.insert(label::SCHEDULE_MANUAL.name.to_owned(), false.to_string());
    }
    Ok(())
}

/// Returns the labels for those options of a schedule that differ from Drover's defaults.
fn options(schedule: &Node) -> Result<Labels, Problem> {
    let concurrency = schedule.read("concurrency", |node| node.choice(&["forbid", "queue"]))?;
    let missed_fires = schedule.read("missed_fires", |node| node.choice(&["one", "skip"]))?;
    let mut labels = Labels::new();
    if let Some(zone) = schedule.get("timezone").and_then(Node::as_text).filter(|zone| !zone.is_empty()) {
        labels.insert(label::SCHEDULE_TIMEZONE.name.to_owned(), zone.to_owned());
    }
    if concurrency.as_deref() == Some("queue") {
        labels.insert(label::SCHEDULE_OVERLAP.name.to_owned(), "queue".to_owned());
        labels.insert(label::SCHEDULE_MISSED_FIRES.name.to_owned(), "one".to_owned());
    }
    if missed_fires.as_deref() == Some("skip") {
        labels.insert(label::SCHEDULE_MISSED_FIRES.name.to_owned(), "skip".to_owned());
    }
    Ok(labels)
}

/// Reports dependencies on jobs, for which nothing waits. Compose refuses those of a service too.
pub(super) fn check_dependencies(node: &Node, namespace: &Namespace<'_>, diagnostics: &mut Diagnostics) {
    let dependencies = node.get("depends_on").and_then(Node::fields).into_iter().flatten();
    for (name, entry) in dependencies.filter(|(name, _)| namespace.find("services", name).is_some_and(is_job))
    {
        if is_job(node) {
            diagnostics.warn(
                entry.at.problem(format!(
                    "a run of this job does not start the job `{name}`: only its triggers do"
                )),
            );
        } else {
            diagnostics.errors.push(entry.at.problem(format!(
                "a service cannot depend on the job `{name}`: make that a service, and wait for `service_completed_successfully`"
            )));
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::{project, stack};

    /// Returns the schedule of the job `a` with its options, or the errors.
    fn check(files: &[&str]) -> String {
        let files: Vec<_> =
            ["compose.yaml", "compose2.yaml"].into_iter().zip(files.iter().copied()).collect();
        let stack = match stack(&files) {
            Ok(stack) => stack,
            Err(problems) => return problems.to_string(),
        };
        let spec = &stack.services[0].spec;
        assert!(spec.mode.replicated_job.is_some() && !stack.plain_services.contains("s_a"));
        let labels = spec
            .labels
            .iter()
            .filter_map(|(name, text)| Some(format!("{}={text}", name.strip_prefix("drover.schedule")?)));
        labels.collect::<Vec<_>>().join(" ")
    }

    fn job(triggers: &str) -> String {
        format!("jobs: {{a: {{image: x, triggers: {{{triggers}}}}}}}")
    }

    #[test]
    fn triggers_become_the_schedule_of_a_job() {
        for (triggers, expected) in [
            ("manual: true", "=@manual"),
            ("schedule: ['0 3 * * *']", "=0 3 * * *"),
            ("manual: false, schedule: ['@daily']", "=@daily .manual=false"),
            (
                "schedule: [{cron: '0 3 * * *', concurrency: forbid, missed_fires: one}, '0 1 * * 0']",
                "=0 3 * * *; 0 1 * * 0",
            ),
            ("schedule: [{cron: '@daily', concurrency: queue}]", "=@daily .missed_fires=one .overlap=queue"),
            (
                "schedule: [{cron: '@daily', timezone: Asia/Tokyo, missed_fires: skip}]",
                "=@daily .missed_fires=skip .timezone=Asia/Tokyo",
            ),
        ] {
            assert_eq!(check(&[&job(triggers)]), expected);
        }
    }

    #[test]
    fn jobs_are_merged_extended_and_printed_in_their_section() {
        let file =
            "jobs: {a: {extends: b}, b: {image: x, volumes: [./d:/d], triggers: {schedule: ['@daily']}}}";

        let printed = project(&[("compose.yaml", file)]).unwrap().to_yaml();

        assert_eq!(check(&[file, "jobs: {a: {command: run}}"]), "=@daily");
        assert!(printed.lines().any(|line| line == "jobs:"), "{printed}");
        assert_eq!(check(&[&printed]), "=@daily");
    }

    #[test]
    fn job_that_cannot_run_as_written_is_refused() {
        let manual = job("manual: true");
        for (files, expected) in [
            (["jobs: {a: {image: x}}", "{}"], "a job needs `triggers`"),
            ([job("manual: false").as_str(), "{}"], "a job needs `triggers`"),
            ([job("schedule: ['${UNSET:-}']").as_str(), "{}"], "needs a cron expression"),
            ([job("schedule: ['61 * * * *']").as_str(), "{}"], "0 to 59"),
            (
                [job("schedule: ['@daily', {cron: '@hourly', timezone: Asia/Tokyo}]").as_str(), "{}"],
                "differ only in `cron`",
            ),
            ([manual.as_str(), "services: {a: {image: x}}"], "names both a service and a job"),
            ([manual.as_str(), "services: {b: {image: x, depends_on: [a]}}"], "cannot depend on the job `a`"),
        ] {
            let error = check(&files);

            assert!(error.contains(expected), "{files:?}: {error}");
        }
    }
}
