//! The last lines of a log, without the stack frames that would displace the message of an exception.

/// The number of last lines that callers read for [`log_excerpt`].
pub const EXCERPT_INPUT_LINES: usize = 200;
pub(crate) const LINE_BYTES_MAX: usize = 240;

/// Returns the last `count` lines. If there are more, only the innermost frame of each stack trace counts.
pub fn log_excerpt<T: AsRef<str>>(lines: &[T], count: usize) -> Vec<&str> {
    let lines: Vec<&str> = lines.iter().map(|line| line.as_ref()).collect();
    if lines.len() <= count {
        return lines;
    }
    let (mut kept, mut is_in_trace) = (Vec::new(), false);
    for (index, &line) in lines.iter().enumerate() {
        if is_frame(line) {
            if !is_in_trace {
                kept.push(line);
            } else if is_python_frame(line) {
                // Python prints the innermost frame last.
                kept.pop();
                kept.push(line);
            }
            is_in_trace = true;
            continue;
        }
        let is_go_function =
            line.contains(['(', '.']) && lines.get(index + 1).is_some_and(|next| is_go_frame(next));
        let is_omitted = is_go_function || is_in_trace && continues_trace(line);
        if !is_omitted {
            kept.push(line);
            is_in_trace = false;
        }
    }
    kept.split_off(kept.len().saturating_sub(count))
}

/// Shortens a line, and removes its colors and control characters.
pub fn plain_log_line(line: &str) -> String {
    let (mut result, mut characters) = (String::new(), line.chars().peekable());
    while let Some(character) = characters.next() {
        if character == '\x1b' && characters.next_if_eq(&'[').is_some() {
            characters.find(|it| ('@'..='~').contains(it));
        } else if result.len() >= LINE_BYTES_MAX {
            return result + "…";
        } else {
            result.push(if character.is_control() { ' ' } else { character });
        }
    }
    result
}

fn is_frame(line: &str) -> bool {
    // Java, Node and .NET.
    let is_call = is_indented(line) && line.trim_start().starts_with("at ");
    // Ruby's message follows a location as well, but ends with its class.
    let is_ruby = (line.contains(":in `") || line.contains(":in '")) && line.trim_end().ends_with('\'');
    is_call || is_ruby || is_python_frame(line) || is_go_frame(line)
}

fn is_python_frame(line: &str) -> bool {
    is_indented(line) && line.trim_start().starts_with("File \"")
}

fn is_go_frame(line: &str) -> bool {
    let mut words = line.split_whitespace();
    is_indented(line)
        && words.next().is_some_and(|path| path.contains(".go:") || path.contains(".s:"))
        && words.all(|word| word.contains("0x"))
}

/// Returns `true` for what stands between frames: source code, separators and counts of omitted frames.
fn continues_trace(line: &str) -> bool {
    let is_nested_message = line.contains("Exception:") || line.contains("Error:");
    line.trim().is_empty()
        || line.starts_with("goroutine ")
        || line.starts_with("--- End of ")
        || is_indented(line) && !is_nested_message
}

fn is_indented(line: &str) -> bool {
    line.starts_with([' ', '\t'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_of_an_exception_is_kept_beside_25_frames() {
        let cases = [
            ("java.io.IOException: no db\n", "\tat a.B.run(B.java:7)\n", "\t... 9 more"),
            ("Traceback:\n", "  File \"a.py\", line 7, in run\n    run()\n    ^^^^^\n", "OSError: no db"),
            ("OSError: no db\n\nTraceback:\n", "  File \"a.py\", line 7, in run\n    run()\n", "SystemExit"),
            ("Error: no db\n", "    at run (/a.js:7:1)\n", "  errno: -111\n}\n\nNode.js v22.1.0"),
            ("panic: no db\n\ngoroutine 1 [running]:\n", "main.run(0x1)\n\t/a.go:7 +0x1d\n", "exit status 2"),
            ("fatal error: no db\n", "\ngoroutine 7 [select]:\nmain.run(...)\n\t/a.go:7\n", ""),
            ("System.Exception: no db\n", "   at A.Run() in /A.cs:line 7\n--- End of stack trace ---\n", ""),
            ("a.rb:7:in 'run': no db (IOError)\n", "\tfrom a.rb:9:in 'run'\n", ""),
            ("Traceback:\n", "\t 2: from a.rb:9:in `run'\n", "a.rb:7:in `run': no db (IOError)"),
        ];

        for (before, frame, after) in cases {
            let log = format!("{}{before}{}{after}", "starting\n".repeat(20), frame.repeat(25));
            let lines: Vec<&str> = log.lines().collect();

            let excerpt = log_excerpt(&lines, 10);

            assert_eq!(excerpt.len(), 10);
            assert!(excerpt.iter().any(|line| line.contains("no db")), "{excerpt:?}");
            assert_eq!(excerpt.iter().filter(|line| is_frame(line)).count(), 1, "{excerpt:?}");
        }
    }

    #[test]
    fn only_outer_frames_of_long_logs_are_omitted() {
        assert_eq!(log_excerpt(&["a", " b", "", "at c"], 3), [" b", "", "at c"]);
        assert_eq!(log_excerpt(&["a", " at b", " at c"], 3), ["a", " at b", " at c"]);
        assert_eq!(log_excerpt(&["a", " at b", " at c"], 2), ["a", " at b"]);
        assert_eq!(log_excerpt(&[" File \"a\"", " File \"b\"", "c"], 2), [" File \"b\"", "c"]);
    }
}
