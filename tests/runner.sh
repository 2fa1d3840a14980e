#!/bin/sh
# Runs a command with the programs that deploy/packages.sh has unpacked, restic, rclone, SOPS and age: runner.sh COMMAND…
# cargo starts tests and xtask through it (.cargo/config.toml).

target=${CARGO_TARGET_DIR:-target}
case $target in
/*) ;;
*) target=$(cd "${0%/*}/.." && pwd)/$target ;;
esac
# A directory that the PATH has keeps its place, so that a caller can put other programs before it.
for dir in "$target"/programs/*/bin "$target"/backups/bin "$target"/secrets/bin; do
    case :$PATH: in
    *:"$dir":*) ;;
    *) [ ! -d "$dir" ] || PATH=$dir:$PATH ;;
    esac
done
case :$PATH: in
*:/usr/sbin:*) ;;
*) PATH=$PATH:/usr/sbin:/sbin ;;
esac
exec "$@"
