#!/bin/bash
# Runs checks in a Debian machine: run.sh CACHE SUITE PACKAGE DAEMON_IMAGE BUSYBOX_IMAGE POSTGRES_IMAGE PYTHON_IMAGE [CHECKS…]
# QEMU emulates the processor, so that this needs no KVM. KERNEL_ARGUMENTS is added to the kernel's command line.
# MEMORY is the size of the machine's memory.
set -euo pipefail

readonly TIME_LIMIT=150m
here=$(cd "$(dirname "$0")" && pwd)
machine=$1/$2
for program in busybox mke2fs mmdebstrap qemu-system-x86_64; do
    command -v $program >/dev/null || { echo "error: the PATH lacks $program: run \`make packages-vm\`" >&2 && exit 1; }
done
if ! [ -e "$machine/disk" ] || ! cmp -s "$here/disk.sh" "$machine/disk.sh"; then
    echo "building the disk of Debian $2"
    "$here/disk.sh" "$2" "$machine"
    cp "$here/disk.sh" "$machine/"
fi

work=$(mktemp -d -p "$1")
trap 'rm -rf "$work"' EXIT
mkdir -p "$work/files/checks"
cp "$here/guest.sh" "$here/assertions.sh" "$here/lab.sh" "$here/tutorial.sh" "$work/files/"
cp "$3" "$work/files/drover.deb"
cp "$4" "$work/files/drover.tar"
cp "$5" "$work/files/busybox.tar"
cp "$6" "$work/files/postgres.tar"
cp "$7" "$work/files/python.tar"
cp -r "$here/../empty-hosts" "$here/../../examples/notes" "$work/files/"
cp -a "$machine"/programs/* "$work/files/"
cp "$(command -v busybox)" "$work/files/busybox"
cp "$here/../e2e/swarm/swarm_import/dockerd.sh" "$work/files/dockerd/"
shift 7
[ $# -gt 0 ] || set -- "$here"/checks/*.sh
# All other checks need the package.
cp "$here/checks/10-installation.sh" "$work/files/checks/"
cp "$@" "$work/files/checks/"
mke2fs -q -t ext4 -d "$work/files" "$work/files.disk" 2G >/dev/null

# Changes of the disk go to a temporary file. The kernel would distrust the emulated TSC, and its other clocks are slow.
# With ERMS and FSRM, memory is copied with `rep movsb`, which QEMU emulates byte by byte.
TMPDIR=$work timeout --foreground "$TIME_LIMIT" qemu-system-x86_64 -accel tcg,thread=multi -cpu max,erms=off,fsrm=off -smp 2 -m "${MEMORY:-3G}" \
    -nodefaults -display none -serial stdio -nic none -device virtio-rng-pci \
    -kernel "$machine/kernel" -initrd "$machine/initrd" \
    -append "root=/dev/vda rw console=ttyS0 quiet loglevel=2 systemd.show_status=0 mitigations=off tsc=reliable clocksource=tsc panic=-1 ${KERNEL_ARGUMENTS:-}" \
    -drive "file=$machine/disk,format=raw,if=virtio,snapshot=on" \
    -drive "file=$work/files.disk,format=raw,if=virtio,readonly=on" \
    </dev/null | sed -u 's/\r//g' | tee "$machine/console.log"
grep -Eq '^vm: [1-9][0-9]* passed, 0 failed$' "$machine/console.log"
