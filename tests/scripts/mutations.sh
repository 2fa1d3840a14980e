#!/bin/sh
# Checks that the simulation detects deliberate bugs: mutations.sh [NAME…]
# Applies each patch of crates/dev/simulation/mutations to a copy of the sources, and requires a seed that fails with the
# patch and passes without it.
set -eu

seeds=1000
seeds_per_run=10

fail() { echo "error: $*" >&2 && exit 1; }

repository=$(realpath "$(dirname "$0")/../..")
patches=$repository/crates/dev/simulation/mutations
[ $# -gt 0 ] || set -- $(basename -s .patch "$patches"/*.patch)

# A target directory of its own keeps programs with bugs apart from all others.
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-$repository/target}/mutations")
export CARGO_TARGET_DIR CARGO_INCREMENTAL=0

# Cargo merges the `.cargo/config.toml` of all parent directories, so the copy is outside of this repository. Its files
# get the present time, so that cargo reuses nothing that an interrupted run has built with a patch.
copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
trap 'exit 1' HUP INT TERM
tar -c -C "$repository" --anchored --exclude=./target --exclude=./fuzz/target --exclude=./.git . | tar -x --touch -C "$copy"
cd "$copy"

# Runs the simulation with the arguments that a patch names: simulate NAME ARGUMENT…
simulate() {
    arguments=$(sed -n 's/^Arguments: //p' "$patches/$1.patch")
    shift
    "${CARGO:-cargo}" xtask sim $arguments "$@"
}

# Prints a seed that fails with a patch.
find_failing_seed() {
    for first in $(seq 0 $seeds_per_run $((seeds - 1))); do
        simulate "$1" --first-seed "$first" --seeds $seeds_per_run >output 2>errors && continue
        # Only a run prints such a line: an error of the compiler detects nothing.
        failure=$(grep -m 1 '^seed [0-9]*: ' output) || { cat errors >&2 && fail "the simulation does not run with $1"; }
        echo "$1: $failure" >&2
        echo "$failure" | sed 's/^seed \([0-9]*\): .*/\1/'
        return
    done
    fail "none of $seeds seeds detects $1"
}

detected=
for name; do
    git apply "$patches/$name.patch"
    seed=$(find_failing_seed "$name")
    detected="$detected $name:$seed"
    git apply --reverse "$patches/$name.patch"
done
for entry in $detected; do
    name=${entry%:*} seed=${entry#*:}
    simulate "$name" --seed "$seed" >/dev/null || fail "seed $seed also fails without $name"
done
echo "the simulation detects all $# mutations"
