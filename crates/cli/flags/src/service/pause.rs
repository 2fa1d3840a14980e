//! The origin of the pause of a schedule. A deployment ends the pause of a file, and keeps that of a command.

use engine_json::Labels;

pub(super) const BY_PAUSE: &str = "schedule-paused";

/// Returns the origin of a pause. Other clients leave its label behind when they resume a schedule.
pub(super) fn origin(labels: &Labels) -> Option<&str> {
    let is_paused = labels.get(label::SCHEDULE_PAUSED.name).is_some_and(|text| text == "true");
    labels.get(label::PAUSE_ORIGIN).filter(|_| is_paused).map(String::as_str)
}

pub(super) fn set(labels: &mut Labels, origin: &str) {
    labels.insert(label::SCHEDULE_PAUSED.name.to_owned(), true.to_string());
    labels.insert(label::PAUSE_ORIGIN.to_owned(), origin.to_owned());
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use engine_json::ServiceSpec;

    use super::*;
    use crate::service::UpdateFlags;

    #[derive(Parser)]
    struct Program {
        #[command(flatten)]
        change: UpdateFlags,
    }

    fn labels(words: &str) -> Labels {
        let entries = words.split_whitespace().map(|word| match word {
            "@daily" | "@hourly" => (label::SCHEDULE.name, word),
            "true" | "false" => (label::SCHEDULE_PAUSED.name, word),
            "1h" => (label::SCHEDULE_TIMEOUT.name, word),
            "by-pause" => (label::PAUSE_ORIGIN, BY_PAUSE),
            "cronjob" => ("swarm.cronjob.schedule", "@daily"),
            "converted" => (label::SCHEDULE_SOURCE.name, "swarm-cronjob"),
            _ => panic!("unknown word {word}"),
        });
        entries.map(|(name, text)| (name.to_owned(), text.to_owned())).collect()
    }

    #[test]
    fn flags_pause_resume_and_remove_a_schedule() {
        for (before, flags, after) in [
            ("@daily 1h", "--schedule none", ""),
            ("@daily true by-pause", "--schedule none", ""),
            ("", "--schedule none", ""),
            ("@daily true by-pause", "--schedule-paused=false", "@daily"),
            ("@daily", "--schedule-paused", "@daily true by-pause"),
            ("@daily true by-pause", "--schedule @hourly", "@hourly true by-pause"),
            ("@daily true", "--schedule-timeout 1h", "@daily true 1h"),
            ("cronjob converted true by-pause", "--schedule-paused=false", "cronjob converted false"),
        ] {
            let mut spec = ServiceSpec { labels: labels(before), ..Default::default() };
            let program = Program::try_parse_from(["update"].into_iter().chain(flags.split(' '))).unwrap();

            program.change.apply(&mut spec, &|_| None).unwrap();

            assert_eq!(spec.labels, labels(after), "{before}: {flags}");
        }
    }
}
