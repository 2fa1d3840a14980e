use super::*;

fn seconds(utc: &str) -> i64 {
    format!("2030-{utc}Z").parse::<jiff::Timestamp>().unwrap().as_second()
}

/// Checks the due times after the first of `times`, in UTC, also when the search starts between them.
#[track_caller]
fn check(expression: &str, zone: &str, times: &str) {
    let schedule = Schedule::new(expression.parse().unwrap(), zone.parse().unwrap());
    let times: Vec<i64> = times.split(' ').map(seconds).collect();
    for pair in times.windows(2) {
        for start in (pair[0]..pair[1]).step_by(600).take(12).chain([pair[1] - 1]) {
            assert_eq!(schedule.after(start).next(), Some(pair[1]), "{expression} after {start}");
        }
    }
}

#[test]
fn expressions_are_due_as_in_cron() {
    check("0 3 * * *", "Asia/Kolkata", "01-01T00:00 01-01T21:30 01-02T21:30");
    check(" 0/30  *\t* * * ? ", "UTC", "01-01T00:00 01-01T00:00:30 01-01T00:01");
    check("0 0 5 jan fri", "UTC", "01-01T00:00 01-04T00:00 01-05T00:00 01-11T00:00");
    check("0 0 */1 * WED", "UTC", "01-01T00:00 01-02T00:00 01-09T00:00");
    check("0 0 5 * */1", "UTC", "01-01T00:00 01-05T00:00 02-05T00:00");
    check("0 0 L * *", "UTC", "01-01T00:00 01-31T00:00 02-28T00:00");
    check("@weekly", "UTC", "01-01T00:00 01-06T00:00 01-13T00:00");
    check("@every 1h30m", "Europe/Berlin", "01-01T00:10 01-01T01:30 01-01T03:00");
}

#[test]
fn time_of_day_is_due_once_when_the_clocks_change() {
    check("30 2 * * *", "Europe/Berlin", "03-30T01:30 03-31T01:00 04-01T00:30");
    check("30 2 * * *", "Europe/Berlin", "10-26T00:30 10-27T00:30 10-28T01:30");
    check("30 2,14 * * *", "Europe/Berlin", "10-26T12:30 10-27T00:30 10-27T13:30");
    check("0 2,3 * * *", "Europe/Berlin", "03-30T02:00 03-31T01:00 04-01T00:00");
    check("@daily", "America/Havana", "03-09T05:00 03-10T05:00 03-11T04:00");
}

#[test]
fn wildcards_keep_their_interval_when_the_clocks_change() {
    check("30 * * * *", "Europe/Berlin", "03-31T00:30 03-31T01:30 03-31T02:30");
    check("30 * * * *", "Europe/Berlin", "10-26T23:30 10-27T00:30 10-27T01:30 10-27T02:30");
}

#[test]
fn invalid_expression_is_refused_with_its_field() {
    let long = format!("{}1 * * * *", "1,".repeat(128));
    let cases = [
        ("60 * * * * *", "invalid second field \"60\""),
        ("60 * * * *", "invalid minute field \"60\": use 0 to 59"),
        ("*/0 * * * *", "invalid minute field"),
        (", * * * *", "invalid minute field"),
        ("0 24 * * *", "invalid hour field"),
        ("0 5-1 * * *", "invalid hour field \"5-1\": ranges ascend"),
        ("0 0 * * FRI-MON", "ranges ascend"),
        ("0 25-1 * * *", "use 0 to 23"),
        ("0 2, 14 * * *", "without spaces"),
        ("@every 1d", "24h for a day"),
        ("0 0 0 * *", "invalid day of month field"),
        ("0 0 * MÄR *", "invalid month field"),
        ("0 0 * * 8", "invalid day of week field"),
        ("0 0 30 2 *", "never due"),
        ("", "not 0"),
        ("0 0 0 * * * 2030", "not 7"),
        ("@reboot", "use @hourly"),
        ("@every 0s", "whole seconds"),
        ("@every 1500ms", "whole seconds"),
        ("CRON_TZ=UTC 0 3 * * *", "time zone"),
        (&long, "at most 256 bytes"),
    ];

    for (text, message) in cases {
        let error = text.parse::<Expression>().unwrap_err().to_string();

        assert!(error.contains(message), "{text}: {error}");
    }
    assert!("0 22-23,0-2 * * FRI-SAT,SUN-MON".parse::<Expression>().is_ok());
    assert!("0 0 29 2 *".parse::<Expression>().is_ok());
}

#[test]
fn odd_fields_are_refused_or_have_a_due_time() {
    let parts = ["", "*", "0", "7", "65535", "L", "W", "+", "?"];
    let with = |separator| parts.iter().flat_map(move |a| parts.map(|b| format!("{a}{separator}{b}")));
    for field in ["", "/", "-", ",", "#"].into_iter().flat_map(with) {
        for index in 0..6 {
            let mut fields = ["*"; 6];
            fields[index] = &field;
            let Ok(expression) = fields.join(" ").parse() else { continue };

            assert!(Schedule::new(expression, Zone::default()).after(0).next().is_some(), "{fields:?}");
        }
    }
}

#[test]
fn zones_are_names_of_the_database() {
    assert_eq!("europe/berlin".parse::<Zone>().unwrap().to_string(), "Europe/Berlin");
    for name in ["", "Berlin", "Local", "Etc/Unknown", "+01:00"] {
        assert_eq!(name.parse::<Zone>(), Err(Error::Zone), "{name}");
    }
}

#[test]
fn days_that_other_programs_read_differently_are_recognized() {
    for (text, expected) in [
        ("0 0 * * 1/2", (true, false)),
        ("0 0 * * mon/3", (true, false)),
        ("0 0 * * 2/2", (false, false)),
        ("0 0 * * 1-6/2", (false, false)),
        ("0 0 */2 * MON", (false, true)),
        ("0 0 */2 * *", (false, false)),
        ("0 0 */1 * MON", (false, false)),
        ("0 0 1 * MON", (false, false)),
        ("@daily", (false, false)),
    ] {
        let expression: Expression = text.parse().unwrap();

        assert_eq!((expression.has_step_to_sunday(), expression.has_ambiguous_days()), expected, "{text}");
    }
}

#[test]
fn list_is_due_whenever_one_of_its_expressions_is() {
    let due = |text: &str| -> Vec<i64> {
        let schedule = Schedule::new(Expression::parse_list(text).unwrap(), Zone::default());
        schedule.after(seconds("01-01T00:00")).take(3).collect()
    };

    assert_eq!(
        due("0 3 * * *;30 1 2 * * ; 0 3 1 * *"),
        ["01-01T03:00", "01-02T01:30", "01-02T03:00"].map(seconds)
    );
    assert!(due(Expression::MANUAL).is_empty());
    assert!(Expression::parse_list("@daily;").is_err());
    assert!(Expression::MANUAL.parse::<Expression>().is_err(), "a backup policy must have due times");
}
