//! Attached clients.

use std::fs;

use container::{Phase, Process, Removal, Spec, Streams, TerminalSize};

use crate::host::{TestHost, frames, text_of, wait_until};

pub fn client_attached_before_the_start_receives_all_output(host: &TestHost) {
    host.define(&host.shell("early", "echo out; echo err >&2; echo -n end"));
    let (mut all_output, mut errors) = (host.attach("early"), {
        let streams = Streams { stderr: true, ..Streams::default() };
        host.runtime.block_on(host.handle().attach("early", streams)).unwrap()
    });

    host.start("early");

    let output = frames(&host.read(&mut all_output));
    let text_from =
        |kind| output.iter().filter(|(k, _)| *k == kind).map(|(_, text)| text.as_str()).collect::<String>();
    assert_eq!((text_from(1).as_str(), text_from(2).as_str()), ("out\nend", "err\n"));
    assert_eq!(frames(&host.read(&mut errors)), [(2, "err\n".to_owned())]);
}

pub fn stdin_is_closed_after_its_first_client_if_requested(host: &TestHost) {
    let spec = Spec { open_stdin: true, stdin_once: true, ..host.shell("once", "cat; echo over") };
    host.define(&spec);
    let mut stream = host.attach("once");
    host.start("once");

    host.write(&mut stream, "one\n");
    host.read_until(&mut stream, "one\n");
    host.write(&mut stream, "two\n");
    host.end_input(&mut stream);

    assert_eq!(text_of(&host.read(&mut stream)), "two\nover\n");
    assert_eq!(host.wait("once").code, 0);

    host.start("once");
    let stream = host.attach("once");
    drop(stream);
    assert_eq!(host.wait("once").code, 0, "a writer who goes ends it too");
}

pub fn stdin_stays_open_after_its_clients(host: &TestHost) {
    host.run(&Spec { open_stdin: true, ..host.shell("open", "while read line; do echo got $line; done") });
    let mut first = host.attach("open");
    host.write(&mut first, "one\n");
    host.end_input(&mut first);
    host.read_until(&mut first, "got one\n");
    drop(first);

    let mut second = host.attach("open");
    host.write(&mut second, "two\n");

    host.read_until(&mut second, "got two\n");
}

pub fn slow_client_blocks_the_container_and_loses_nothing(host: &TestHost) {
    const LINES: usize = 40_000;
    // The number of polls without output after which the container counts as blocked; it writes much faster
    // otherwise.
    const STILL: usize = 50;
    let script = format!(
        "n=0; while [ $n -lt {LINES} ]; do echo line $n of a long, long, long, long text; n=$((n+1)); done"
    );
    host.define(&host.shell("wordy", &script));
    let (mut slow, dropped) = (host.attach("wordy"), host.attach("wordy"));
    host.start("wordy");
    drop(dropped);
    let log = host.dir.path().join("root/wordy/json.log");
    let size = || fs::metadata(&log).map_or(0, |meta| meta.len());
    wait_until(|| size() > 100_000);
    let (mut before, mut unchanged_polls) = (0, 0);
    wait_until(|| {
        let now = size();
        unchanged_polls = if now == before { unchanged_polls + 1 } else { 0 };
        before = now;
        unchanged_polls == STILL
    });
    assert!(matches!(host.handle().status("wordy").unwrap().phase, Phase::Running(_)), "it does not wait");

    let output = text_of(&host.read(&mut slow));

    assert_eq!(host.wait("wordy").code, 0);
    assert_eq!(output.lines().count(), LINES);
    assert!(host.log_text("wordy") == output, "the log differs from what was shown");
}

pub fn terminal_echoes_input_sends_signals_and_has_a_size(host: &TestHost) {
    let spec = Spec {
        tty: true,
        open_stdin: true,
        stdin_once: true,
        console: Some(TerminalSize { rows: 11, columns: 22 }),
        ..host.shell("term", "stty size; read line; stty size; trap 'exit 130' INT; echo got $line; while :; do sleep 0.02; done")
    };
    host.define(&spec);
    let mut stream = host.attach("term");
    host.start("term");
    host.read_until(&mut stream, "11 22\r\n");

    host.runtime.block_on(host.handle().resize("term", TerminalSize { rows: 33, columns: 44 })).unwrap();
    host.write(&mut stream, "word\n");
    let output = host.read_until(&mut stream, "got word\r\n");
    assert!(output.starts_with("word\r\n33 44\r\n"), "{output:?}");
    host.write(&mut stream, "\x03");

    assert_eq!(host.wait("term").code, 130);
    assert_eq!(host.read(&mut stream), b"^C");
}

pub fn size_of_a_terminal_can_be_set_before_the_start(host: &TestHost) {
    host.define(&Spec { tty: true, ..host.shell("sized", "stty size") });
    let mut stream = host.attach("sized");
    host.runtime.block_on(host.handle().resize("sized", TerminalSize { rows: 5, columns: 6 })).unwrap();

    host.start("sized");

    assert_eq!(host.read(&mut stream), b"5 6\r\n");
}

pub fn container_without_a_log_can_be_attached_to(host: &TestHost) {
    host.define(&Spec { discard_log: true, ..host.shell("silent", "echo heard") });
    let mut stream = host.attach("silent");

    host.start("silent");

    assert_eq!(text_of(&host.read(&mut stream)), "heard\n");
    assert_eq!(host.wait("silent").code, 0);
    assert_eq!(host.log_text("silent"), "");
    assert!(!host.dir.path().join("root/silent/json.log").exists());
}

pub fn client_is_disconnected_if_the_container_cannot_start(host: &TestHost) {
    let spec = host.shell("never", "true");
    host.define(&Spec { user: "nobody-here".into(), ..spec });
    let mut stream = host.attach("never");

    let error = host.runtime.block_on(host.handle().start("never")).unwrap_err();

    assert!(error.to_string().contains("unable to find user nobody-here"), "{error}");
    assert_eq!(host.read(&mut stream), b"");
    assert_eq!(host.handle().status("never").unwrap().phase, Phase::Created);
    host.runtime.block_on(host.handle().remove("never", Removal::OnlyStopped)).unwrap();
}

pub fn terminal_belongs_to_the_user_of_its_process(host: &TestHost) {
    let user = "web".to_owned();
    let spec = Spec {
        tty: true,
        user,
        ..host.shell("own", "echo mine > /dev/stdout; while :; do sleep 0.02; done")
    };
    host.run(&spec);
    host.wait_for_log("own", "mine");
    let script = "while ! echo mine > $(readlink /proc/self/fd/0); do sleep 0.02; done 2>/dev/null";
    let args = ["sh", "-c", script].map(String::from).to_vec();
    let process = Process { args, tty: true, streams: Streams::ALL, ..Process::default() };

    let mut stream = host.exec("own", "e", &process).unwrap();

    host.read_until(&mut stream, "mine\r\n");
    assert_eq!(host.exec_wait("own", "e"), 0);
}
