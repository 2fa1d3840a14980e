#!/bin/sh
# Compiles a crate of the workspace with clippy in place of rustc: clippy-wrapper.sh RUSTC ARGUMENT…
# The lints add a fifth to a build, whereas `cargo clippy` analyses all crates and their dependencies a second time.
case " $* " in
# The program of its unit tests has all code of a library or of the binary, which is linted there.
*" --crate-type lib "* | *" --crate-name drover "*" --crate-type bin "*) exec "$@" ;;
esac
# The demo needs no clippy; `cargo xtask test` demands it.
clippy-driver --version >/dev/null 2>&1 || exec "$@"
exec clippy-driver "$@"
