# Starts sshd on the manager, and writes the programs of the client into the working directory.
# Variables: DROVER, the binary; MANAGER, the address of this host.
set -eu
mkdir -p bin answers /run/sshd
ln -s "$DROVER" bin/drover
for key in host_key key; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "$MANAGER $(cat host_key.pub)" >known_hosts

cat >sshd_config <<END
ListenAddress $MANAGER
HostKey $PWD/host_key
AuthorizedKeysFile $PWD/key.pub
AuthenticationMethods publickey
StrictModes no
UsePAM no
PidFile none
MaxSessions 100
SetEnv HOME=$PWD PATH=$PATH DROVER_HOST=$DROVER_HOST DOCKER_HOST=unix:///run/docker.sock
END
"$(command -v sshd)" -f "$PWD/sshd_config" -E "$PWD/sshd.log"

cat >ssh_config <<END
IdentityFile $PWD/key
IdentityAgent none
UserKnownHostsFile $PWD/known_hosts
BatchMode yes
ControlMaster auto
ControlPath $PWD/ssh.sock
ControlPersist yes
END
# ssh does not look for its configuration in HOME.
printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$PWD/ssh_config" >bin/ssh
chmod +x bin/ssh
