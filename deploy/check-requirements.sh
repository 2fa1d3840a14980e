#!/usr/bin/env bash
# Checks this machine before anything is compiled, and names the remedy: check-requirements.sh build|optimized|release|lab
# The first three differ in their need for memory. `lab` uses sudo, and asks for a password only on a terminal.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
export PATH=$PATH:/usr/sbin:/sbin
as_root=()

fail() { echo "error: $*" >&2 && exit 1; }

has() { command -v "$1" >/dev/null; }

# is_at_least MINIMUM VERSION
is_at_least() { printf '%s\n' "$1" "$2" | sort --version-sort --check=quiet; }

check_rust() {
    local minimum version
    minimum=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    if ! has "${CARGO:-cargo}"; then
        [[ $EUID != 0 || -z ${SUDO_USER:-} ]] || fail "the PATH of sudo lacks cargo: run make without sudo; it calls sudo where it needs root"
        fail "the PATH lacks cargo: install Rust $minimum or newer from https://rustup.rs"
    fi
    version=$("${RUSTC:-rustc}" --version | cut -d ' ' -f 2) || fail "rustc does not run: run \`rustup default stable\`"
    is_at_least "$minimum" "$version" || fail "Rust $version is older than $minimum: run \`rustup update\`, or install it from https://rustup.rs"
}

check_c_toolchain() {
    local glibc
    has cc || fail "the PATH lacks a C compiler: install build-essential (Debian, Ubuntu) or gcc (Fedora)"
    [ -f "$(cc -print-file-name=libc.a)" ] || fail "the static C library is missing: install libc6-dev (Debian, Ubuntu) or glibc-static (Fedora)"
    # Older versions load even the NSS sources `files` and `dns` as libraries of the host.
    glibc=$(getconf GNU_LIBC_VERSION 2>/dev/null) || glibc='glibc 0'
    is_at_least 2.34 "${glibc#glibc }" || fail "the build needs glibc 2.34 or newer: use Debian 12, Ubuntu 22.04 or later"
    [ "$(uname -m)" != aarch64 ] || has ld.lld || fail "the PATH lacks ld.lld: install lld"
}

# Prints the memory and swap of this machine in bytes, or the limit of its container if that is lower.
memory_bytes() {
    {
        awk '/^(Mem|Swap)Total:/ { kib += $2 } END { printf "%.0f\n", kib * 1024 }' /proc/meminfo
        grep -shE '^[0-9]+$' /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes || true
    } | sort -n | sed -n 1p
}

# check_build GB
check_build() {
    local gigabytes jobs=${CARGO_BUILD_JOBS:-$(nproc)}
    check_rust
    check_c_toolchain
    gigabytes=$((($(memory_bytes) + 500000000) / 1000000000))
    ((gigabytes >= $1)) || fail "this build needs $1 GB of memory, and has $gigabytes GB: add memory or swap"
    if [[ $jobs =~ ^[0-9]+$ ]] && ((jobs > gigabytes)); then
        echo "warning: $jobs compilers may need more than $gigabytes GB of memory: if one is killed, set CARGO_BUILD_JOBS=$((gigabytes / 2))" >&2
    fi
}

# probe WHAT REMEDY SCRIPT: runs a script in namespaces that end with it.
probe() {
    local output
    output=$("${as_root[@]}" unshare --net --mount --uts --ipc --pid --fork sh -ec "$3" 2>&1) || fail "labs need $1 ($output): $2"
}

check_lab() {
    local hierarchy privileged='use a virtual machine, or a container with --privileged'
    is_at_least 5.14 "$(uname -r)" || fail "labs need Linux 5.14 or newer, not $(uname -r): use a newer kernel or a virtual machine"
    if ((EUID != 0)); then
        has sudo || fail "labs need root, and the PATH lacks sudo: install sudo, or run this as root"
        if [ -t 0 ]; then sudo --prompt 'Labs need root. Password of %p for sudo: ' true || true; fi
        sudo --non-interactive true 2>/dev/null || fail "labs need root: run \`sudo -v\` first, as a user who may use sudo"
        as_root=(sudo --non-interactive)
    fi
    has unshare || fail "labs need unshare: install util-linux"
    probe namespaces "$privileged" true
    hierarchy=$(awk '$3 == "cgroup2" { print $2; exit }' /proc/mounts)
    [ -n "$hierarchy" ] || fail "labs need a cgroup2 hierarchy: mount one with \`mount --mkdir -t cgroup2 none /sys/fs/cgroup/unified\`"
    probe 'to create cgroups' "$privileged" "cd '$hierarchy'; mkdir drover-check-$$; rmdir drover-check-$$"
    deploy/packages.sh demo
    probe 'the links veth, bridge and vxlan' "install the kernel's modules, and run \`modprobe -a veth bridge vxlan\`" \
        'ip link add type veth; ip link add type bridge; ip link add type vxlan id 1 dstport 4789'
    probe 'WireGuard or /dev/net/tun' 'run `modprobe wireguard` or `modprobe tun`' \
        'ip link add check type wireguard || ip tuntap add check mode tun'
    # shellcheck disable=SC2016 # For the inner shell.
    probe 'overlayfs in /var/lib/drover-lab' 'mount ext4, XFS or Btrfs there; in a container, a volume' '
        mkdir -p /var/lib/drover-lab
        dir=$(mktemp -d /var/lib/drover-lab/.check.XXXXXX)
        trap "rm -rf $dir" EXIT
        cd "$dir"
        mkdir lower upper work merged
        mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay merged
        umount merged'
}

[ "$(uname -s)" = Linux ] || fail "this needs Linux: use a virtual machine; docs/start/installation.md describes the client for macOS"
case ${1:-} in
build) check_build 4 ;;
optimized) check_build 5 ;;
release) check_build 16 ;;
lab) check_lab ;;
*) echo "usage: $0 build|optimized|release|lab" >&2 && exit 2 ;;
esac
