#!/bin/sh
# Runs a command with the previous release: previous-release.sh COMMAND…
# DROVER_EARLIER_BIN names its unoptimized binary, and DROVER_EARLIER_TESTS its directory `tests`. The first run exports
# the sources from git and builds the binary; both stay in the target directory.
set -eu

commit=7180e3164d4c8b7c305c15b311251595726e36ff

fail() { echo "error: $*" >&2 && exit 1; }
[ $# -gt 0 ] || { echo "usage: $0 COMMAND…" >&2 && exit 2; }

repository=$(realpath "$(dirname "$0")/../..")
release=$(realpath -m "${CARGO_TARGET_DIR:-$repository/target}/previous-release/$commit")
short_commit=$(printf %.8s $commit)

export_sources() {
    git -C "$repository" cat-file -e "$commit^{commit}" ||
        fail "the previous release is commit $commit, which git does not find in $repository;" \
            "in a shallow clone, run \`git fetch --unshallow\`"
    rm -rf "$release/sources.partial"
    mkdir "$release/sources.partial"
    # In a pipe, a failure of git would go unnoticed.
    git -C "$repository" archive --output "$release/sources.tar" $commit
    tar -xf "$release/sources.tar" -C "$release/sources.partial"
    rm "$release/sources.tar"
    mv "$release/sources.partial" "$release/sources"
}

build_binary() {
    echo "building the previous release, $short_commit, into $release" >&2
    # Cargo merges the `.cargo/config.toml` of all parent directories, so it runs in a copy outside of this repository.
    copy=$(mktemp -d)
    trap 'rm -rf "$copy"' EXIT
    trap 'exit 1' HUP INT TERM
    cp -a "$release/sources" "$copy"
    cd "$copy/sources"
    # An interrupted build continues with the files in `build`.
    built=$(CARGO_TARGET_DIR="$release/build" DROVER_COMMIT=$short_commit "${CARGO:-cargo}" xtask dist --quick 9>&-)
    version=$("$built" --version)
    case $version in
    *"commit $short_commit"*) mv "$built" "$release/drover" ;;
    *) fail "$built is not the previous release, $short_commit, but $version" ;;
    esac
}

mkdir -p "$release"
(
    # Clones may share a target directory. Sources and binary get their names only once they are complete.
    flock 9
    [ -d "$release/sources" ] || export_sources
    [ -x "$release/drover" ] || build_binary
    rm -rf "$release/build"
) 9>"$release/lock"

export DROVER_EARLIER_BIN="$release/drover" DROVER_EARLIER_TESTS="$release/sources/tests"
exec "$@"
