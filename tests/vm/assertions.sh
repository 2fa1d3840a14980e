# Functions for the checks. Each fails with a message if its condition does not hold.

# expect_eq ACTUAL EXPECTED
expect_eq() {
    [ "$1" = "$2" ] || { printf 'expected: %s\n  actual: %s\n' "$2" "$1" >&2; return 1; }
}

# expect_contains TEXT PART
expect_contains() {
    [[ $1 == *"$2"* ]] || { printf 'expected a text with: %s\n  actual: %s\n' "$2" "$1" >&2; return 1; }
}

# expect_failure COMMAND…
expect_failure() {
    if "$@"; then
        echo "expected a failure: $*" >&2
        return 1
    fi
}

# wait_for COMMAND…: repeats a command until it succeeds.
wait_for() {
    local deadline=$((SECONDS + ${WAIT_SECONDS:-180}))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { "$@"; return; }
        sleep "${POLL_SECONDS:-0.5}"
    done
}

pid_of() {
    docker inspect --format '{{.State.Pid}}' "$1"
}

# Prints the directory of a container's cgroup.
cgroup_of() {
    echo "/sys/fs/cgroup$(sed -n 's/^0:://p' "/proc/$(pid_of "$1")/cgroup")"
}

# Reboots the machine after this check.
request_reboot() {
    touch /run/reboot-requested
}
