#!/usr/bin/env bash
# Creates a minimal Debian root, and runs commands in it. Both require root privileges.
#
#   debian_root.sh create DIRECTORY SUITE PACKAGE,...   The exit status is 77 if this machine cannot create a root.
#   debian_root.sh run DIRECTORY USER [NAME=VALUE...] COMMAND...   The command replaces this process, and gets no other variables.
set -euo pipefail
PATH=$PATH:/usr/sbin
action=${1:-} root=${2:-}

cannot() {
    echo "cannot create a Debian root: $1" >&2
    exit 77
}

case $action in
create)
    # All mounts and processes end with these namespaces.
    isolated=(unshare --mount --pid --fork --kill-child --mount-proc)
    output=$("${isolated[@]}" true 2>&1) || cannot "$output"
    if ! "$(dirname "$0")/deps.sh" root || ! command -v debootstrap >/dev/null; then
        cannot "debootstrap is not installed"
    fi
    chmod 755 "$root"
    # Synchronizing every unpacked file would double the time of an installation.
    mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
    echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io"
    # --foreground lets Ctrl-C through; unshare ignores SIGTERM.
    output=$(timeout --foreground --signal=KILL 600 "${isolated[@]}" debootstrap --variant=minbase --include="$4" "$3" "$root" \
        ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} 2>&1) || cannot "$(tail -n 3 <<<"$output")"
    cp --remove-destination /etc/resolv.conf /etc/hosts "$root/etc/"
    ;;
run)
    # shellcheck disable=SC2016 # expanded by the inner shell
    exec unshare --mount bash -euc '
        root=$1 user=$2
        mount --bind "$root" "$root"
        mount -t proc proc "$root/proc"
        mount --rbind /dev "$root/dev"
        mount --rbind /sys "$root/sys"
        exec chroot --userspec="$user" "$root" env -i "${@:3}"
    ' - "${@:2}"
    ;;
*) echo "usage: debian_root.sh create|run DIRECTORY ..." >&2; exit 2 ;;
esac
