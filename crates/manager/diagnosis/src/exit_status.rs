//! The meaning of exit statuses. A status above 128 stands for a signal.

/// The signals from number 1 on, which are the same on amd64 and arm64.
const SIGNALS: &str = "HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT CHLD CONT STOP \
                       TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS";

/// Returns a phrase such as `status 132 (SIGILL)`.
pub(crate) fn describe(status: i64) -> String {
    match usize::try_from(status - 129).ok().and_then(|index| SIGNALS.split(' ').nth(index)) {
        Some(signal) => format!("status {status} (SIG{signal})"),
        None => format!("status {status}"),
    }
}

/// Returns the next step for a status with a conventional meaning.
pub(crate) fn advice(status: i64) -> Option<&'static str> {
    Some(match status {
        126 => "a command in its output is not executable: set the permission with `chmod +x`",
        127 => {
            "install the command or library that its output misses. If that is the shell of a script, convert the \
                script from CRLF to LF line endings"
        }
        132 => {
            "the processor lacks an instruction, such as AVX: use a build for older processors, or pass the host's \
                processor type to the virtual machine"
        }
        135 => "if it has filled /dev/shm, mount a larger tmpfs there",
        139 => {
            "it has accessed invalid memory: use another version of the program or of its native libraries"
        }
        159 => {
            "it has made a system call that its seccomp profile forbids: use a version that does not need it"
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_named() {
        assert_eq!(
            [128, 132, 159, 160].map(describe),
            ["status 128", "status 132 (SIGILL)", "status 159 (SIGSYS)", "status 160"]
        );
    }
}
