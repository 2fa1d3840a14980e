#!/usr/bin/env bash
# Provides the Debian packages of a set of packages.txt: packages.sh demo|test|vm|bench|package|arm64
# It removes no package, and installs none that contains a service, since Debian would enable that for the next boot.
# Servers are unpacked into programs/SET of the target directory instead, where tests/runner.sh finds them.
set -euo pipefail
shopt -s nullglob

cd "$(dirname "${BASH_SOURCE[0]}")/.."
readonly SET=${1:?name a set of deploy/packages.txt}
DIR=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}/programs/$SET")
readonly DIR ROOT=$DIR/root ARCHIVES=$DIR/archives
readonly SERVICE_FILES='^\./((usr/)?lib/systemd/system|etc/(systemd/system|init\.d|cron\.[a-z]+))/.*[^/]$'
APT_INSTALL=(apt-get install --yes --no-install-recommends -o Dir::Cache::Archives="$ARCHIVES" -o APT::Sandbox::User="$(id -un)")
export PATH=$PATH:/usr/sbin:/sbin LC_ALL=C DEBIAN_FRONTEND=noninteractive

fail() { echo "error: $*" >&2 && exit 1; }

installed_packages() {
    dpkg-query --show --showformat '${db:Status-Status} ${Package} ${Version}\n' | sed -n 's/^installed //p' | sort
}

is_installed() { dpkg-query --show --showformat '${db:Status-Status}\n' "$1" 2>/dev/null | grep -qx installed; }

# has_program NAME: what was unpacked earlier does not count.
has_program() { type -aP "$1" | grep -v "^${DIR%/*}/" >/dev/null; }

# is_present PACKAGE PROGRAM…
is_present() {
    local program
    [ $# -gt 1 ] || is_installed "$1" || return
    for program in "${@:2}"; do has_program "$program" || return; done
}

# available A|B…: prints the first of each list of alternatives that apt knows.
available() {
    local alternatives package
    for alternatives; do
        for package in ${alternatives//|/ }; do
            [[ $alternatives == *"|"* && $(apt-cache policy "$package") != *Candidate:\ [0-9]* ]] || break
        done
        echo "$package"
    done
}

as_root() { if ((EUID == 0)); then "$@"; else sudo env DEBIAN_FRONTEND=noninteractive "$@"; fi; }

# download FLAG PACKAGE…: leaves the packages in ARCHIVES, with the dependencies that the machine lacks.
download() {
    rm -rf "$ARCHIVES"
    mkdir -p "$ARCHIVES/partial"
    # shellcheck disable=SC2046 # One word per package.
    attempt() { "${APT_INSTALL[@]}" --download-only -o Debug::NoLocking=true "$1" $(available "${@:2}"); }
    attempt "$@" &>/dev/null && return
    as_root apt-get update -qq
    attempt "$@" >"$ARCHIVES/log" || fail "download ${*:2}:"$'\n'"$(tail -n 20 "$ARCHIVES/log")"
}

# An upgrade keeps a service enabled or disabled, so that only new packages matter.
refuse_services() {
    local archive package file
    for archive in "$ARCHIVES"/*.deb; do
        package=$(dpkg-deb --field "$archive" Package)
        is_installed "$package" && continue
        file=$(dpkg-deb --fsys-tarfile "$archive" | tar --list | grep -E "$SERVICE_FILES" | sed -n 1p) || continue
        fail "nothing was installed, because the package $package contains the service ${file#.}; install it yourself if you accept that"
    done
}

install_packages() {
    echo "installing $*"
    as_root true || fail "these packages are missing: $*; install them, or run this as root"
    download --no-remove "$@"
    refuse_services
    # Packages enable their units for sessions of users with this program, such as the agent of openssh-client.
    ln -s /bin/true "$ARCHIVES/deb-systemd-helper"
    as_root "${APT_INSTALL[@]}" --no-remove -o DPkg::Path="$ARCHIVES:/usr/sbin:/usr/bin:/sbin:/bin" "$@" >"$ARCHIVES/log" 2>&1 ||
        fail "install $*:"$'\n'"$(tail -n 20 "$ARCHIVES/log")"
    rm -rf "$ARCHIVES"
}

# Prints the path of an unpacked program.
unpacked_path() {
    local path
    [ "$1" != docker-init ] || set -- tini-static
    for path in "$ROOT"/{usr/lib/chromium,usr/bin,usr/sbin,bin,sbin,usr/lib/systemd,lib/systemd,usr/libexec/docker}/"$1"; do
        [ -f "$path" ] && echo "$path" && return
    done
    fail "no package of the set $SET contains $1"
}

# Puts a program into bin: a link, or a script if the program must be told where its files are.
link_program() {
    local name=$1 path before=() after=() libraries helper
    path=$(unpacked_path "$name")
    libraries=$(printf '%s:' "$ROOT"/{usr/,}lib/*-linux-gnu*{,/systemd,/pulseaudio} "$ROOT/usr/lib")
    libraries=${libraries%:}
    case $name in
    # It starts the browser beside it. In /usr/bin that is a script, which works only if it is installed.
    chromedriver) [ ! -e "$ROOT/usr/bin/chromium" ] || ln -sf ../lib/chromium/chromium "$ROOT/usr/bin/chromium" ;;
    rsyslogd) before=(env RSYSLOG_MODDIR="$(echo "$ROOT"/usr/lib/*/rsyslog)/") ;;
    # It takes its functions from ../share if there also is ../etc.
    fish) ln -s ../etc "$ROOT/usr/etc" ;;
    qemu-system-*) for helper in {"$ROOT",}/usr/share/{qemu,seabios}; do after+=(-L "$helper"); done ;;
    skopeo) after=(--policy "$ROOT/etc/containers/policy.json") ;;
    prometheus-alertmanager)
        # It reads its templates from a fixed path, which only its mount namespace has.
        # shellcheck disable=SC2016 # For the inner shell.
        before=(unshare --mount sh -c 'mount --bind "$0" /usr/share && exec "$@"' "$ROOT/usr/share")
        ;;
    sshd)
        # It needs a user of its own, which only its mount namespace has.
        { grep -v ^sshd: /etc/passwd && echo sshd:x:65533:65534::/run/sshd:/usr/sbin/nologin; } >"$DIR/passwd"
        # shellcheck disable=SC2016 # For the inner shell.
        before=(unshare --mount sh -c 'mkdir -p /run/sshd && mount --bind "$0" /etc/passwd && exec "$@"' "$DIR/passwd")
        for helper in Session Auth; do
            [ ! -e "$ROOT/usr/lib/openssh/sshd-${helper,}" ] || after+=(-o "Sshd${helper}Path=$ROOT/usr/lib/openssh/sshd-${helper,}")
        done
        ;;
    esac
    if [[ -z ${before[*]}${after[*]} && $(LD_LIBRARY_PATH=$libraries ldd "$path" 2>&1) != *"=> $ROOT/"* ]]; then
        ln -s "$path" "$DIR/bin/$name"
    else
        set -- "${before[@]}" "$path" "${after[@]}"
        printf '#!/bin/sh\nexport LD_LIBRARY_PATH=%s\nexec %s "$@"\n' "${libraries@Q}" "${*@Q}" >"$DIR/bin/$name"
        chmod +x "$DIR/bin/$name"
    fi
}

request() { echo "$DIR ${to_unpack[*]} ${to_link[*]}" && cksum deploy/packages.sh; }

is_unpacked() { [ -f "$DIR/request" ] && [ "$(request)" = "$(<"$DIR/request")" ]; }

# Unpacked programs also use libraries of the machine, and may not run after a package has changed or is gone. All sets
# are on the PATH, so that none of them may stay then.
remove_outdated_sets() {
    local list
    for list in "${DIR%/*}"/*/installed; do
        [ -z "$(installed_packages | comm -13 - "$list")" ] || rm -rf "${list%/*}"
    done
}

unpack_packages() {
    local archive program
    echo "unpacking ${to_unpack[*]} into $DIR"
    # apt may plan to remove conflicting packages, such as Docker's own, but only downloads.
    download --reinstall "${to_unpack[@]}"
    rm -rf "$DIR/request" "$ROOT" "${DIR:?}/bin"
    mkdir "$ROOT" "$DIR/bin"
    for archive in "$ARCHIVES"/*.deb; do
        # The C library must match the machine's dynamic linker.
        [[ $archive != */libc6_* ]] || continue
        dpkg-deb --fsys-tarfile "$archive" |
            tar --extract --directory "$ROOT" --no-same-owner --no-same-permissions --exclude=./usr/share/{man,locale,icons}
    done
    rm -rf "$ARCHIVES"
    for program in "${to_link[@]}"; do link_program "$program"; done
    installed_packages >"$DIR/installed"
    request >"$DIR/request"
}

to_install=() to_unpack=() to_link=() is_known=false
while read -r package method sets programs; do
    [[ $package != \#* && ,$sets, == *,"$SET",* ]] || continue
    is_known=true
    read -ra programs <<<"$programs"
    if [ "$method" != unpack ] && is_present "$package" "${programs[@]}"; then continue; fi
    case $method in
    install) to_install+=("$package") ;;
    *) to_unpack+=("$package") to_link+=("${programs[@]}") ;;
    esac
done <deploy/packages.txt
$is_known || fail "deploy/packages.txt has no set $SET"
[ -n "${to_unpack[*]}" ] || rm -rf "$DIR"
[ -n "${to_install[*]}${to_unpack[*]}" ] || exit 0
type -P apt-get >/dev/null || fail "there is no apt-get to provide these packages: ${to_install[*]} ${to_unpack[*]}"

mkdir -p "${DIR%/*}"
exec {lock}<"${DIR%/*}"
flock "$lock"
[ -z "${to_install[*]}" ] || install_packages "${to_install[@]}"
remove_outdated_sets
[ -z "${to_unpack[*]}" ] || is_unpacked || unpack_packages
