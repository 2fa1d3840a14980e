#!/usr/bin/env bash
# Builds the binary for arm64, and runs the tests of some crates under qemu-user: arm64.sh CRATE…
# qemu-user supports no seccomp filters, and only some namespaces and netlink messages. Crates that need them
# cannot be tested in this way.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
readonly TARGET=aarch64-unknown-linux-gnu CARGO=${CARGO:-cargo}
# A directory of its own, because another compiler would replace the macros and build scripts of other builds.
CARGO_TARGET_DIR=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}/arm64")
export CARGO_TARGET_DIR
readonly TOOLCHAIN=$CARGO_TARGET_DIR/toolchain

has_standard_library() {
    compgen -G "$("${RUSTC:-rustc}" --print target-libdir --target $TARGET)/libstd-*.rlib" >/dev/null
}

# Unpacks Debian's current compiler, which is the only one that can read Debian's standard library for arm64. apt
# gets its own package lists, so that the system needs no second architecture and no root.
unpack_debian_toolchain() {
    local apt=$TOOLCHAIN/apt package
    rm -rf "$TOOLCHAIN"
    mkdir -p "$apt/lists/partial" "$apt/archives/partial"
    cat >"$apt/apt.conf" <<END
Dir::State::Lists "$apt/lists";
Dir::Cache "$apt";
APT::Architectures { "$(dpkg --print-architecture)"; "arm64"; };
APT::Sandbox::User "$(id -un)";
Acquire::Languages "none";
Debug::NoLocking "true";
#clear APT::Update;
END
    apt_get() { apt-get -qq --config-file "$apt/apt.conf" "$@"; }
    # This function is a condition, in which `set -e` has no effect.
    apt_get update &&
        apt_get install --download-only --no-install-recommends rustc-web >/dev/null &&
        (cd "$apt/archives" && apt_get download rustc-web libstd-rust-web-dev libstd-rust-web-dev:arm64) || return
    for package in "$apt"/archives/*.deb; do dpkg-deb --extract "$package" "$TOOLCHAIN" || return; done
    rm -rf "$apt"
    cat >"$TOOLCHAIN/rustc" <<END
#!/bin/sh
usr=\$(dirname "\$0")/usr
LD_LIBRARY_PATH="\$usr/lib:\$usr/lib/$(cc -print-multiarch)" exec "\$usr/bin/rustc" --sysroot "\$usr" "\$@"
END
    chmod +x "$TOOLCHAIN/rustc"
}

if ! has_standard_library; then
    export RUSTC=$TOOLCHAIN/rustc
    if [ ! -x "$RUSTC" ]; then
        echo "rustc has no standard library for $TARGET: unpacking Debian's rustc-web into $TOOLCHAIN"
        unpack_debian_toolchain || {
            echo "error: Debian's rustc-web is not available; run: rustup target add $TARGET" >&2
            exit 1
        }
    fi
fi

export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER=qemu-aarch64
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}
# RUSTFLAGS would replace the flags of `.cargo/config.toml`, and a dynamic program needs the libraries of arm64.
unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS

# Both commands name the same packages and include tests. Their dependencies then have the same features, and are
# compiled once.
selection=(--locked --target "$TARGET" --package drover "${@/#/--package=}" --test '*')
"$CARGO" build "${selection[@]}" --bin drover
qemu-aarch64 "$CARGO_TARGET_DIR/$TARGET/debug/drover" --version
# Emulation is slow: fewer random cases, and none of the allocator's long cycles, which would take minutes.
PROPTEST_CASES=${PROPTEST_CASES:-16} "$CARGO" test "${selection[@]}" --lib --quiet --no-fail-fast -- \
    --skip hundred_thousand_allocations --skip under_churn
