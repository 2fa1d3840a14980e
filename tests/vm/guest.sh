#!/bin/bash
# Runs in the machine: calls each function `test_…` of the checks in order, also across reboots, and powers off.
shopt -s inherit_errexit

readonly STATE=/var/lib/checks
readonly CHECK_SECONDS_MAX=1800
export PATH=$PATH:/mnt DEBIAN_FRONTEND=noninteractive

# With arguments, it runs one check, which ends at the first command that fails.
if [ $# -eq 2 ]; then
    source /mnt/assertions.sh
    source "$1"
    set -eE
    trap 'echo "failed in line $LINENO: $BASH_COMMAND" >&2' ERR
    "$2"
    exit
fi

mkdir -p "$STATE"
cd "$STATE" || exit
touch passed failed
echo "$(. /etc/os-release && echo "$PRETTY_NAME"), Linux $(uname -r), $(systemctl --version | head -n 1)"
for file in /mnt/checks/*.sh; do
    for check in $(sed -n 's/^\(test_[a-z0-9_]*\)() {$/\1/p' "$file"); do
        if grep -qx "$check" passed failed; then continue; fi
        began=$SECONDS
        if timeout "$CHECK_SECONDS_MAX" "$0" "$file" "$check" >output 2>&1 </dev/null; then
            echo "$check" >>passed
            echo "ok      ${check#test_} ($((SECONDS - began)) s)"
        else
            echo "$check" >>failed
            echo "FAILED  ${check#test_} ($((SECONDS - began)) s)"
            tail -n 200 output
            journalctl --unit drover --no-pager --output cat --lines 40 | grep -v -e left-over -e unclean -e "remains running"
        fi
        if [ -e /run/reboot-requested ]; then exec systemctl reboot; fi
    done
done
echo "vm: $(wc -l <passed) passed, $(wc -l <failed) failed"
systemctl poweroff --force --force
