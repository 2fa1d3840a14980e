#!/bin/sh
# Creates the root file system of the daemon's image: root.sh BINARY DIRECTORY
set -eu

binary=$1 root=$2
umask 022
mkdir -p "$root/etc/drover" "$root/root" "$root/run" "$root/var/lib/drover"
mkdir -m 1777 "$root/tmp"
ln -s ../run "$root/var/run"
echo 'root:x:0:0:root:/root:/bin/sh' >"$root/etc/passwd"
echo 'root:x:0:' >"$root/etc/group"
install -D -m 755 "$binary" "$root/usr/bin/drover"
install -m 755 "$(dirname "$0")/entrypoint.sh" "$root/usr/bin/"

# Debian's static BusyBox for the entry point, and its certificate authorities for registries.
busybox=$(realpath "$(command -v busybox)")
install -D -m 755 "$busybox" "$root/bin/busybox"
for name in $("$busybox" --list | grep -vx busybox); do ln -s busybox "$root/bin/$name"; done
mkdir -p "$root/etc/ssl/certs"
# Not the bundle of this machine, which may have private authorities.
awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
# BusyBox is unpacked into a directory of its own (packages.sh), and its licence with it.
prefix=${busybox%/bin/busybox}
for copyright in "${prefix%/usr}/usr/share/doc/busybox-static/copyright" /usr/share/doc/ca-certificates/copyright; do
    [ ! -e "$copyright" ] || install -D -m 644 "$copyright" "$root/usr/share/doc/${copyright##*/doc/}"
done
