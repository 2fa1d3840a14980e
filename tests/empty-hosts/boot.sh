#!/bin/bash
# Starts sshd on a host of a lab, in a root directory of its own: boot.sh HOST_DIRECTORY
# up.sh has prepared that directory. All files that the sessions write are below it.
set -euo pipefail

[ "${2:-}" = --unshared ] || exec unshare --mount --propagation private "$0" "$1" --unshared
dir=$1 root=$1/root
sshd=$(command -v sshd)

mount --bind "$root" "$root"
mkdir "$dir"/{usr,usr-work,usr-local,usr-local/bin}
mount --types overlay --options "lowerdir=/usr,upperdir=$dir/usr,workdir=$dir/usr-work" overlay "$root/usr"
mount --bind "$dir/usr-local" "$root/usr/local"
mount --types tmpfs --options mode=755 tmpfs "$root/run"
for name in dev proc sys; do mount --rbind "/$name" "$root/$name"; done
if [[ $sshd == */programs/*/bin/sshd ]]; then
    # deploy/packages.sh has unpacked it, with a script that takes the users from `passwd`.
    programs=${sshd%/bin/sshd}
    for name in bin root; do mount --bind --read-only --mkdir "$programs/$name" "$root$programs/$name"; done
    ln -s /etc/passwd "$root$programs/passwd"
fi
rm -f "$root"/usr/{bin,sbin}/{drover,docker,dockerd,sudo,ufw,firewall-cmd}
mkdir "$root/run/sshd"

cd "$root"
export PATH=/usr/sbin:/usr/bin
pivot_root . mnt
umount --lazy /mnt
exec env -i PATH=$PATH "$sshd" -E /var/log/sshd.log
