#!/bin/bash
# Starts firewalld in its default configuration on a server of up.sh, with a D-Bus of its own: firewalld.sh LAB HOST
set -euo pipefail

workstation=/var/lib/drover-lab/${1:?usage: firewalld.sh LAB HOST}/hosts/w1/workstation
# deploy/packages.sh has unpacked it beside sshd, so the server has these files.
unpacked=$(command -v firewalld)
unpacked=${unpacked%/bin/firewalld}/root

"$workstation" ssh "root@$2" bash -es "$unpacked" <<'SCRIPT'
shopt -s extglob
cp --archive --symbolic-link --force "$1"/usr/{lib,share} /usr/
cp --archive "$1"/usr/bin/@(firewall-cmd|dbus-daemon) "$1/usr/sbin/firewalld" /usr/bin/
cp --archive "$1/etc/firewalld" /etc/
ldconfig
echo 'messagebus:*:101:65534::/:/usr/sbin/nologin' >>/etc/passwd
mkdir /run/dbus
dbus-daemon --system --fork &>/var/log/dbus.log
setsid --fork firewalld --nofork &>/var/log/firewalld.log </dev/null
timeout 120 sh -c 'until firewall-cmd --quiet --state; do sleep 0.2; done' || { cat /var/log/firewalld* >&2 && exit 1; }
SCRIPT
