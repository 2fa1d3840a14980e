#!/bin/sh
# Runs a command with programs that Debian lacks, or has in old versions: with-programs.sh backups|clients|deny|docs|nomad|secrets|workflows COMMAND…
# Unless all are on the PATH and recent enough, they are installed from conda-forge into the target directory.
set -eu

docker=29.5 traefik=3.7 deny=0.19 actionlint=1.7.7 restic=0.18 rclone=1.69 mdbook=0.5 sops=3.9
case $1 in
backups) programs='restic rclone' packages="restic>=$restic rclone>=$rclone" ;;
clients) programs='docker docker-buildx docker-compose traefik ntfy' packages="docker-cli>=$docker docker-buildx>=0.34 docker-compose>=5.5 traefik=$traefik ntfy>=2.17" ;;
deny) programs=cargo-deny packages="cargo-deny=$deny" ;;
docs) programs=mdbook packages="mdbook=$mdbook" ;;
# Its version is not checked: only `bench start` runs it, without a network, since it checks for updates.
nomad) programs=nomad packages='nomad=1.11' ;;
secrets) programs='sops age-keygen' packages="go-sops>=$sops age" ;;
workflows) programs='actionlint shellcheck' packages="actionlint>=$actionlint shellcheck" ;;
*) echo "error: $1 is not a set of programs" >&2 && exit 2 ;;
esac
prefix="$(realpath -m "${CARGO_TARGET_DIR:-target}/$1")"
shift

has() { for program; do command -v "$program" >/dev/null || return; done; }

# is_at_least MINIMUM COMMAND…: compares the first version that the command prints.
is_at_least() {
    minimum=$1 && shift
    version=$("$@" | grep -Eo '[0-9]+(\.[0-9]+)+' | head -n 1)
    printf '%s\n' "$minimum" "$version" | sort --version-sort --check=quiet
}

# The buildx and compose of conda-forge do not report their versions.
has_recent() {
    has "$@" || return
    for program; do
        case $program in
        docker) is_at_least $docker docker --version ;;
        traefik) is_at_least $traefik traefik version ;;
        restic) is_at_least $restic restic version ;;
        rclone) is_at_least $rclone rclone version ;;
        cargo-deny) is_at_least $deny cargo-deny --version ;;
        mdbook) is_at_least $mdbook mdbook --version ;;
        sops) is_at_least $sops sops --version --disable-version-check ;;
        actionlint) is_at_least $actionlint actionlint -version ;;
        esac || return
    done
}

has_recent $programs || PATH="$prefix/bin:$PATH"
if ! has_recent $programs; then
    if ! has micromamba; then
        echo "error: the PATH needs $packages, or micromamba for the installation" >&2
        exit 1
    fi
    echo "installing $programs into $prefix"
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge $packages
    # The shell remembers the paths of the older programs.
    hash -r
fi
exec "$@"
