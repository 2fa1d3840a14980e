#!/bin/sh
# Runs rustc, without optimization for test programs. profile.toml is meant for the libraries that the simulation links,
# but cargo applies a profile to all targets of a crate, and optimizing its tests takes much longer than they run.
case " $* " in
*" --test "*) exec "$@" -Copt-level=0 ;;
*) exec "$@" ;;
esac
