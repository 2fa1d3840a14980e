#!/bin/sh
# Installs the drover binary of a release as PREFIX/bin/drover. It starts no daemon.
set -eu

fail() { echo "error: $*" >&2 && exit 1; }

usage() { echo 'usage: install.sh [--prefix DIRECTORY] DIRECTORY|URL    (the default prefix is /usr/local)'; }

has() { command -v "$1" >/dev/null; }

binary_name() {
    case $(uname -sm) in
    'Linux x86_64') echo drover-linux-amd64 ;;
    'Linux aarch64' | 'Linux arm64') echo drover-linux-arm64 ;;
    'Darwin arm64') echo drover-darwin-arm64 ;;
    *) fail "releases have no binary for $(uname -sm)" ;;
    esac
}

# Copies a file of the release to the staging directory.
fetch() {
    case $source in
    /*) cat "$source/$1" ;;
    *)
        has curl || fail 'a URL needs curl'
        curl --fail --silent --show-error --location --proto-redir "=https,${source%%:*}" "$source/$1"
        ;;
    esac >"$staging/$1" || fail "cannot read $source/$1"
}

sha256() { if has sha256sum; then sha256sum; else shasum -a 256; fi; }

fetch_verified() {
    expected=$(awk -v name="$1" '$2 == name { print $1 }' "$staging/SHA256SUMS")
    [ -n "$expected" ] || fail "$source/SHA256SUMS does not list $1"
    fetch "$1"
    actual=$(sha256 <"$staging/$1")
    [ "${actual%% *}" = "$expected" ] || fail "$source/$1 does not match its checksum; nothing was installed"
}

# The last line calls this function, so that a truncated download of the script does nothing.
main() {
    prefix=/usr/local source=
    while [ $# -gt 0 ]; do
        case $1 in
        -h | --help) usage && exit ;;
        --prefix) [ -n "${2:-}" ] && prefix=$2 && shift ;;
        -*) false ;;
        *) [ -z "$source" ] && source=$1 ;;
        esac || { usage >&2 && exit 2; }
        shift
    done
    case $source in
    '') usage >&2 && exit 2 ;;
    http://* | https://*) source=${source%/} ;;
    *)
        [ -d "$source" ] || fail "$source is neither a directory nor an HTTP URL"
        source=$(CDPATH='' cd "$source" && pwd)
        ;;
    esac
    name=$(binary_name)

    umask 022
    # On the same file system, a rename replaces the binary atomically, also while it runs.
    { mkdir -p "$prefix/bin" "$prefix/share/drover" && staging=$(mktemp -d "$prefix/bin/.drover.XXXXXX"); } ||
        fail "cannot write to $prefix: use sudo, or --prefix ~/.local"
    trap 'rm -rf "$staging"' EXIT
    trap 'exit 1' HUP INT TERM
    fetch SHA256SUMS
    for file in "$name" LICENSE THIRD-PARTY-NOTICES; do fetch_verified "$file"; done
    chmod 755 "$staging/$name"
    version=$("$staging/$name" --version) || fail "$name does not run on this machine; nothing was installed"

    # `drover cluster create` takes the binaries for other platforms from there.
    printf '%s\n' "$source" >"$staging/source"
    for file in source SHA256SUMS LICENSE THIRD-PARTY-NOTICES; do mv -f "$staging/$file" "$prefix/share/drover/"; done
    mv -f "$staging/$name" "$prefix/bin/drover"
    echo "Installed $version as $prefix/bin/drover"
    [ "$(command -v drover)" = "$prefix/bin/drover" ] || echo "Add $prefix/bin to the start of the PATH."
}

main "$@"
