#!/bin/sh
# Gives the host of a lab the static /bin/busybox that the stored containers mount. The machine may have none.
set -eu

mkdir /run/busybox
cp "$(command -v busybox)" /run/busybox/
mount -t overlay overlay -o lowerdir=/run/busybox:/bin /bin
