#!/bin/sh
# Builds the Debian package of a binary: build.sh BINARY PACKAGE VERSION COMPRESSION ARCHITECTURE [NOTICES]
set -eu

binary=$1 package=$2 version=$3 compression=$4 architecture=$5 notices=${6:-}
source=$(cd "$(dirname "$0")/../.." && pwd)
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
umask 022
chmod 755 "$root"

# Writes standard input to a file of the package.
write() { install -D -m "${2:-644}" /dev/stdin "$root/$1"; }

drover() {
    case $architecture in
    "$(dpkg --print-architecture)") "$binary" "$@" ;;
    arm64) qemu-aarch64 "$binary" "$@" ;;
    *) echo "error: this machine cannot run a binary for $architecture" >&2 && exit 1 ;;
    esac
}

install -D -m 755 "$binary" "$root/usr/bin/drover"
sed 's,/usr/local/bin/,/usr/bin/,' "$source/deploy/drover.service" | write lib/systemd/system/drover.service
write lib/systemd/system/drover.socket <"$source/deploy/drover.socket"
write usr/lib/sysctl.d/60-drover.conf <"$source/deploy/sysctl.conf"
write usr/lib/modules-load.d/drover.conf <"$source/deploy/modules.conf"
write etc/needrestart/conf.d/drover.conf <"$source/deploy/needrestart.conf"
echo /etc/needrestart/conf.d/drover.conf | write DEBIAN/conffiles
mkdir -p "$root/etc/drover"

for file in bash:bash-completion/completions/drover zsh:zsh/vendor-completions/_drover fish:fish/vendor_completions.d/drover.fish; do
    path=$root/usr/share/${file#*:}
    mkdir -p "$(dirname "$path")"
    drover completion "${file%%:*}" >"$path"
done
drover manual "$root/usr/share/man/man1"
gzip -9n "$root"/usr/share/man/man1/*.1

doc=usr/share/doc/drover
write $doc/README.md <"$source/README.md"
printf 'Copyright: the Drover maintainers\nLicense: Apache-2.0, see /usr/share/common-licenses/Apache-2.0\n' | write $doc/copyright
[ -z "$notices" ] || write $doc/THIRD-PARTY-NOTICES <"$notices"
mkdir "$root/$doc/examples"
cp -R --no-preserve=mode "$source/docs" "$root/$doc/"
cp -R --no-preserve=mode "$source/deploy/grafana" "$source/deploy/prometheus" "$source/examples/notes" "$source/examples/ci" "$root/$doc/examples/"

(cd "$root" && find usr lib -type f -exec md5sum {} + | sort -k 2) | write DEBIAN/md5sums
for script in postinst prerm postrm; do write DEBIAN/$script 755 <"$source/deploy/debian/$script"; done
sed -e "s/@VERSION@/$version/" -e "s/@ARCHITECTURE@/$architecture/" \
    -e "s/@SIZE@/$(du -sk "$root" | cut -f 1)/" "$source/deploy/debian/control" | write DEBIAN/control
dpkg-deb --root-owner-group -Z"$compression" --build "$root" "$package" >/dev/null
