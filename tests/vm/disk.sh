#!/bin/bash
# Creates the disk, the kernel, the initrd and Docker's programs of a Debian machine: disk.sh SUITE DIRECTORY
# After each boot, the machine runs guest.sh of its second disk.
set -euo pipefail

suite=$1 dir=$2
root=$dir/root
packages=linux-image-cloud-amd64,systemd-sysv,udev,dbus,kmod,apparmor,iproute2,nftables,procps,curl
packages+=,wireguard-tools,iperf3,tcpdump,openssh-server,sudo,ufw,firewalld,needrestart,pebble,openssl
# The NSS modules of Debian's cloud images.
packages+=,libnss-myhostname,libnss-resolve,libnss-systemd

rm -rf --one-file-system "$dir"
mkdir -p "$dir"
# The initrd only needs to find the disk, and each module costs time under emulation.
mkdir -p "$dir/overlay/etc/initramfs-tools/conf.d" "$dir/overlay/usr/share/initramfs-tools/modules.d"
printf 'MODULES=list\nCOMPRESS=gzip\n' >"$dir/overlay/etc/initramfs-tools/conf.d/vm"
printf '%s\n' virtio_pci virtio_blk ext4 >"$dir/overlay/usr/share/initramfs-tools/modules.d/vm"
docker_packages='docker.io containerd runc tini iptables'
[ "$suite" = bookworm ] || docker_packages+=' docker-cli'
mkdir "$dir/archives"
mmdebstrap --quiet --variant=minbase --format=directory --include="$packages" \
    --dpkgopt=force-unsafe-io --setup-hook="sync-in $dir/overlay /" \
    --customize-hook="cd '$dir/archives' && APT_CONFIG=\$MMDEBSTRAP_APT_CONFIG apt-get -qq -o APT::Sandbox::User=root download $docker_packages" \
    "$suite" "$root"

# Docker is not installed, since most checks need a host without it. The programs are those of the machine's release,
# whose libraries they use.
for archive in "$dir"/archives/*.deb; do dpkg-deb --extract "$archive" "$dir/docker"; done
mkdir -p "$dir/programs/dockerd"
copy_program() { cp "$(find "$dir/docker" -type f -executable -name "$1" ! -path '*/etc/*' ! -path '*/share/*' -print -quit)" "$dir/programs/$2"; }
copy_program docker docker
copy_program tini-static dockerd/docker-init
for program in iptables ip6tables; do copy_program xtables-nft-multi dockerd/$program; done
for program in dockerd docker-proxy containerd containerd-shim-runc-v2 runc; do copy_program $program dockerd/; done
cp -a "$dir"/docker/usr/lib/*/xtables "$dir/programs/dockerd/"

echo vm >"$root/etc/hostname"
# On a busy host, udev needs longer to announce the disk than systemd waits by default.
printf '%s\n' '/dev/vda / ext4 defaults 0 0' '/dev/vdb /mnt ext4 ro,x-systemd.device-timeout=20min 0 0' >"$root/etc/fstab"
# The machine has no network. systemd-resolved has made this file a link.
rm "$root/etc/resolv.conf"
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
# Nobody answers the prompt of the emergency mode.
cat >"$root/etc/systemd/system/emergency.service" <<'UNIT'
[Unit]
DefaultDependencies=no

[Service]
ExecStart=/bin/sh -c 'echo "vm: the boot has failed"; journalctl --boot --priority warning --no-pager; systemctl poweroff --force --force'
StandardOutput=file:/dev/ttyS0
UNIT
chroot "$root" systemctl --quiet enable checks.service
chroot "$root" systemctl --quiet disable ssh.service firewalld.service
# It would run after each call of apt.
rm "$root/etc/apt/apt.conf.d/99needrestart"
chroot "$root" systemctl --quiet mask serial-getty@ttyS0.service getty-static.service getty@tty1.service

mv "$root"/boot/vmlinuz-* "$dir/kernel"
mv "$root"/boot/initrd.img-* "$dir/initrd"
mke2fs -q -t ext4 -d "$root" "$dir/disk.new" 12G >/dev/null
rm -rf --one-file-system "$root" "$dir"/{overlay,archives,docker}
mv "$dir/disk.new" "$dir/disk"
