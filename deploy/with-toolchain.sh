#!/usr/bin/env bash
# Runs a command in which cargo can build for a target: with-toolchain.sh TARGET COMMAND…
# What the machine lacks is installed into the target directory.
set -euo pipefail

readonly RUST=1.96 CARGO_ZIGBUILD=0.24.1 ZIG=0.15.2
readonly TARGET=$1
shift
# RUSTFLAGS would replace the flags of `.cargo/config.toml`.
unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}

fail() { echo "error: $*" >&2 && exit 1; }

# A directory of its own, because another compiler would replace the macros and build scripts of other builds.
use_directory() {
    CARGO_TARGET_DIR=$(realpath --canonicalize-missing "${CARGO_TARGET_DIR:-target}/$1")
    export CARGO_TARGET_DIR
    TOOLCHAIN=$CARGO_TARGET_DIR/toolchain
}

has_standard_library() {
    compgen -G "$("${RUSTC:-rustc}" --print target-libdir --target "$TARGET")/libstd-*.rlib" >/dev/null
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

# Lets the cross compiler find LLD. The unoptimized code exceeds the 128 MiB that a call can span on arm64, and in a static program
# GNU ld adds no veneers for the indirect functions of glibc, such as memcpy.
use_lld() {
    local lld
    lld=$(command -v ld.lld) || fail "the PATH lacks ld.lld: run \`make packages-arm64\`"
    export COMPILER_PATH=$CARGO_TARGET_DIR/linker
    mkdir -p "$COMPILER_PATH"
    ln -sf "$lld" "$COMPILER_PATH/ld.lld"
}

prepare_linux_arm64() {
    use_directory arm64
    use_lld
    export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
    if has_standard_library; then return; fi
    export RUSTC=$TOOLCHAIN/rustc
    if [ -x "$RUSTC" ]; then return; fi
    echo "rustc has no standard library for $TARGET: unpacking Debian's rustc-web into $TOOLCHAIN"
    unpack_debian_toolchain || fail "Debian's rustc-web is not available; run: rustup target add $TARGET"
}

# Zig compiles C and links for macOS without Apple's SDK, unless a crate needs one of its frameworks.
prepare_macos() {
    use_directory macos
    local prefix=$TOOLCHAIN/$RUST-$CARGO_ZIGBUILD-$ZIG
    if [ ! -e "$prefix/complete" ]; then
        command -v micromamba >/dev/null || fail "the PATH needs micromamba, which installs the toolchain for macOS"
        echo "installing Rust, cargo-zigbuild and Zig into $prefix"
        rm -rf "$TOOLCHAIN"
        micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge \
            "rust=$RUST" "rust-std-$TARGET=$RUST" python=3.12 pip
        "$prefix/bin/python3" -m pip install --quiet --root-user-action=ignore "cargo-zigbuild==$CARGO_ZIGBUILD" "ziglang==$ZIG"
        touch "$prefix/complete"
    fi
    export PATH=$prefix/bin:$PATH RUSTC=$prefix/bin/rustc CARGO=$prefix/bin/cargo
}

case $TARGET in
"$("${RUSTC:-rustc}" --print host-tuple)") ;;
aarch64-unknown-linux-gnu) prepare_linux_arm64 ;;
aarch64-apple-darwin) prepare_macos ;;
*) fail "this machine cannot build for $TARGET" ;;
esac >&2
exec "$@"
