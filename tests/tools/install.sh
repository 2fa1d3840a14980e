#!/bin/sh
# Installs dockerode, and builds the program with bollard, as their lock files pin them: install.sh DIRECTORY
set -eu
mkdir -p "$1"
target=$(realpath "$1")
cd "$(dirname "$0")"

if ! cmp -s dockerode/package-lock.json "$target/installed"; then
    cp dockerode/package.json dockerode/package-lock.json "$target"
    (cd "$target" && npm ci --ignore-scripts --omit=optional --no-audit --no-fund --no-update-notifier)
    cp dockerode/package-lock.json "$target/installed"
fi
"${CARGO:-cargo}" build --quiet --locked --manifest-path bollard/Cargo.toml --target-dir "$target/../bollard"
cp "$target"/../bollard/*/debug/bollard-client "$target"
