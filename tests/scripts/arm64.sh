#!/usr/bin/env bash
# Builds the binary for arm64, and runs the tests of some crates under qemu-user: arm64.sh CRATE…
# qemu-user supports no seccomp filters, and only some namespaces and netlink messages. Crates that need them
# cannot be tested in this way.
# `make test-arm64` runs it below deploy/with-toolchain.sh, which provides the compiler.
set -euo pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
readonly TARGET=aarch64-unknown-linux-gnu CARGO=${CARGO:-cargo}
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUNNER=qemu-aarch64

# Both commands name the same packages and include tests. Their dependencies then have the same features, and are
# compiled once.
selection=(--locked --target "$TARGET" --package drover "${@/#/--package=}" --test '*')
"$CARGO" build "${selection[@]}" --bin drover
qemu-aarch64 "${CARGO_TARGET_DIR:-target}/$TARGET/debug/drover" --version
# Emulation is slow: fewer random cases, and none of the allocator's long cycles, which would take minutes.
PROPTEST_CASES=${PROPTEST_CASES:-16} "$CARGO" test "${selection[@]}" --lib --quiet --no-fail-fast -- \
    --skip hundred_thousand_allocations --skip under_churn
