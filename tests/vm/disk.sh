#!/bin/bash
# Creates the disk, the kernel and the initrd of a Debian machine: disk.sh SUITE DIRECTORY
# After each boot, the machine runs guest.sh of its second disk.
set -euo pipefail

suite=$1 dir=$2
root=$dir/root
packages=linux-image-cloud-amd64,systemd-sysv,udev,dbus,kmod,apparmor,iproute2,nftables,procps,curl
packages+=,wireguard-tools,iperf3,tcpdump

rm -rf --one-file-system "$dir"
mkdir -p "$dir"
# The initrd only needs to find the disk, and each module costs time under emulation.
mkdir -p "$dir/overlay/etc/initramfs-tools/conf.d" "$dir/overlay/usr/share/initramfs-tools/modules.d"
printf 'MODULES=list\nCOMPRESS=gzip\n' >"$dir/overlay/etc/initramfs-tools/conf.d/vm"
printf '%s\n' virtio_pci virtio_blk ext4 >"$dir/overlay/usr/share/initramfs-tools/modules.d/vm"
mmdebstrap --quiet --variant=minbase --format=directory --include="$packages" \
    --dpkgopt=force-unsafe-io --setup-hook="sync-in $dir/overlay /" "$suite" "$root"

echo vm >"$root/etc/hostname"
printf '%s\n' '/dev/vda / ext4 defaults 0 0' '/dev/vdb /mnt ext4 ro 0 0' >"$root/etc/fstab"
# The machine has no network.
: >"$root/etc/resolv.conf"
cat >"$root/etc/systemd/system/checks.service" <<'UNIT'
[Unit]
After=multi-user.target
RequiresMountsFor=/mnt

[Service]
ExecStart=/mnt/guest.sh
StandardOutput=file:/dev/ttyS0
StandardError=inherit
Environment=HOME=/root

[Install]
WantedBy=multi-user.target
UNIT
chroot "$root" systemctl --quiet enable checks.service
chroot "$root" systemctl --quiet mask serial-getty@ttyS0.service getty-static.service getty@tty1.service

mv "$root"/boot/vmlinuz-* "$dir/kernel"
mv "$root"/boot/initrd.img-* "$dir/initrd"
mke2fs -q -t ext4 -d "$root" "$dir/disk.new" 6G >/dev/null
rm -rf --one-file-system "$root" "$dir/overlay"
mv "$dir/disk.new" "$dir/disk"
