#!/bin/sh
# The C library of Debian 12, with the NSS modules of its servers and desktops.
set -eu

mmdebstrap --quiet --variant=extract --format=directory \
    --include=libnss-myhostname,libnss-resolve,libnss-systemd,libnss-mdns,libnss-sss bookworm "$ROOT"
rm -rf "${ROOT:?}"/dev "${ROOT:?}"/etc "${ROOT:?}"/var "${ROOT:?}"/usr/share "${ROOT:?}"/usr/bin
