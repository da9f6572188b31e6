#!/usr/bin/env bash
# apt_install.sh PACKAGE...: installs Debian packages, as root. The tests start their own servers, so a server that this
# installs is neither started nor enabled. A server that was already installed keeps its state.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
# Only tests set this. It is prepended to the paths in /etc and /usr.
root=${EA_TEST_SYSTEM_ROOT:-}
policy=$root/usr/sbin/policy-rc.d
servers='^(containerd|etcd|haproxy|nginx|patroni|pgbouncer|postgresql|prometheus|redis|uwsgi|zookeeper)'

exists() { [ -e "$1" ] || [ -L "$1" ]; }

installed() {
    dpkg-query -W -f '${db:Status-Status} ${Package}\n' | sed -n '/^not-installed \|^config-files /!s/.* //p' | sort -u
}

disable_new_servers() {
    local new package file
    new=$(comm -13 <(echo "$before") <(installed) | grep -E "$servers") || return 0
    for package in $new; do
        while read -r file; do
            case $file in
            # This is what `systemctl disable` does. A container may not have that command.
            */systemd/system/*.*) find "$root/etc/systemd/system" -type l -lname "*/${file##*/}" -delete ;;
            /etc/init.d/*) update-rc.d "${file##*/}" disable ;;
            esac
        done < <(dpkg-query -L "$package")
        # One service starts the clusters of all PostgreSQL versions. If it was there before, it is still enabled.
        file=$root/etc/postgresql/${package#postgresql-}/main/start.conf
        if [ -f "$file" ] && ! grep -qx postgresql-common <<<"$new"; then
            echo manual >"$file"
        fi
    done
}

finish() {
    rm -f "$policy"
    if exists "$policy.saved"; then mv "$policy.saved" "$policy"; fi
    disable_new_servers
}

# `make test` may be typed while `make run` still installs.
exec 9<"${policy%/*}"
flock 9
before=$(installed)
# Installation scripts ask this program whether they may start or restart a service. An existing one may allow it.
# A run that was killed leaves its own, which must not be restored.
marker='# Temporary, written by election-agent/tools/apt_install.sh'
if exists "$policy" && ! grep -qsxF "$marker" "$policy"; then mv "$policy" "$policy.saved"; fi
trap finish EXIT
printf '#!/bin/sh\n%s\nexit 101\n' "$marker" >"$policy"
chmod +x "$policy"
# A machine that has just started may be installing its updates, so wait for the lock.
DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300 -o Acquire::Retries=3 \
    install -y --no-install-recommends --no-remove "$@" 9<&-
