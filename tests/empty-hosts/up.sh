#!/bin/bash
# Turns the hosts m1, m2, … of `drover lab up --no-daemons` into servers without Drover, and w1 into a workstation: up.sh LAB
# Prints the path of a program that runs its arguments on the workstation. `drover lab down` removes everything.
set -euo pipefail
umask 022

lab=${1:?usage: up.sh LAB}
here=$(cd "$(dirname "$0")" && pwd)
hosts=/var/lib/drover-lab/$lab/hosts
home=$hosts/w1/user
workstation=$hosts/w1/workstation

fail() { echo "error: $1" >&2 && exit 1; }

create_workstation() {
    mkdir -p "$home"/{bin,.ssh}
    ssh-keygen -q -t ed25519 -N '' -f "$home/.ssh/key"
    cat >"$home/.ssh/config" <<CONFIG
IdentityFile $home/.ssh/key
IdentitiesOnly yes
UserKnownHostsFile $home/.ssh/known_hosts
GlobalKnownHostsFile none
CONFIG
    # ssh ignores HOME.
    printf '#!/bin/bash\nexec %q -F %q "$@"\n' "$(command -v ssh)" "$home/.ssh/config" >"$home/bin/ssh"
    ln -s "$drover" "$home/bin/drover"
    cat >"$workstation" <<SCRIPT
#!/bin/bash
exec ${drover@Q} lab exec --name $lab w1 -- env -i HOME=$home PATH=$home/bin:${PATH@Q} TERM="\$TERM" "\$@"
SCRIPT
    chmod +x "$home/bin/ssh" "$workstation"
}

# create_root HOST
create_root() {
    local root=$hosts/$1/root path
    mkdir -p "$root"/{dev,etc/{drover,ssh,ssl/certs},guest,mnt,proc,root,run,sys,tmp,usr,var/{lib,log,tmp}}
    chmod 1777 "$root"/{,var/}tmp
    chown 1000:1000 "$root/guest"
    ln -s /run "$root/var/run"
    for path in bin sbin lib lib64; do ln -s "usr/$path" "$root/$path"; done
    for path in /etc/{alternatives,ld.so.cache,os-release,protocols,services,ssl/certs/ca-certificates.crt}; do
        [ ! -e $path ] || cp --archive $path "$root$path"
    done
    ln "$hosts/$1/hosts" "$root/etc/hosts"
    "$drover" lab exec --name "$lab" "$1" -- cat /etc/resolv.conf >"$root/etc/resolv.conf"
    tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
    printf '%s\n' 'root:*:0:0::/root:/bin/bash' 'guest:*:1000:1000::/guest:/bin/bash' \
        'sshd:*:100:65534::/run/sshd:/usr/sbin/nologin' >"$root/etc/passwd"
    printf '%s\n' root:x:0: guest:x:1000: nogroup:x:65534: >"$root/etc/group"
    # The hosts share the cgroups of the machine.
    echo "{\"cgroup-parent\": \"drover-$lab-$1\"}" >"$root/etc/drover/daemon.json"
    ln -s root/var/log/drover.log "$hosts/$1/daemon.log"
}

# configure_sshd HOST
configure_sshd() {
    local dir=$hosts/$1/root/etc/ssh address
    address=$(sed -n "s/ $1\$//p" "$hosts/$1/hosts")
    ssh-keygen -q -t ed25519 -N '' -f "$dir/host_key"
    echo "$1,$address $(<"$dir/host_key.pub")" >>"$home/.ssh/known_hosts"
    cp "$home/.ssh/key.pub" "$dir/authorized_keys"
    cat >"$dir/sshd_config" <<CONFIG
ListenAddress $address
HostKey /etc/ssh/host_key
AuthorizedKeysFile /etc/ssh/authorized_keys
AuthenticationMethods publickey
CONFIG
}

drover=$(command -v "${DROVER_BIN:-drover}") || fail "the PATH lacks drover: set DROVER_BIN"
drover=$(realpath "$drover")
command -v sshd >/dev/null || fail "the PATH lacks sshd: run \`make packages-test\`, and start this with tests/runner.sh"
if ! [ -d "$hosts/m1" ] || ! [ -d "$hosts/w1" ] || [ -e "$hosts/w1/daemon.log" ] || [ -e "$home" ]; then
    fail "this needs a new lab: drover lab up --name $lab --no-daemons --managers 3 --workers 1"
fi

create_workstation
for dir in "$hosts"/m*; do
    host=${dir##*/}
    create_root "$host"
    configure_sshd "$host"
    "$drover" lab exec --name "$lab" "$host" -- "$here/boot.sh" "$dir" || fail "start sshd on $host: $(cat "$dir/root/var/log/sshd.log")"
    # Mounts are shared within the host, as systemd makes them.
    "$workstation" ssh -n -o ConnectionAttempts=60 "root@$host" mount --make-rshared /
done
echo "$workstation"
