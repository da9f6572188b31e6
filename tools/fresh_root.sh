#!/usr/bin/env bash
# Runs `make run`, the README's demo and `make test` in a new minimal Debian root, where no installed package can hide a
# missing installation step. It tests the tracked files as they are in the working tree.
#
#   fresh_root.sh [--as-root] [--keep] [SUITE]
#
# The commands run as an ordinary user with sudo, unless --as-root is given. --keep leaves the root for inspection. SUITE is
# bookworm (the default) or trixie. The exit status is 77 if this machine cannot create a root.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin

cannot() {
    echo "cannot create a Debian root: $1" >&2
    exit 77
}

if [ "$(id -u)" != 0 ]; then
    sudo -n true 2>/dev/null || cannot "root privileges are required"
    exec sudo --preserve-env=DEBIAN_MIRROR,SSL_CERT_FILE,http_proxy,https_proxy,no_proxy tools/fresh_root.sh "$@"
fi

user=user keep=false suite=bookworm
for argument; do
    case $argument in
    --as-root) user=root ;;
    --keep) keep=true ;;
    bookworm | trixie) suite=$argument ;;
    *) echo "usage: fresh_root.sh [--as-root] [--keep] [bookworm|trixie]" >&2; exit 2 ;;
    esac
done

# All mounts and processes end with these namespaces.
isolated=(unshare --mount --pid --fork --kill-child --mount-proc)
limit=(timeout --foreground --signal=KILL) # lets Ctrl-C through; unshare ignores SIGTERM
output=$("${isolated[@]}" true 2>&1) || cannot "$output"
if ! tools/deps.sh root || ! command -v debootstrap >/dev/null; then
    cannot "debootstrap is not installed"
fi

root=$(mktemp -d "/var/tmp/election-$suite.XXXXXX")
trap 'if $keep; then echo "The root remains in $root"; else rm -rf --one-file-system "$root"; fi' EXIT
chmod 755 "$root"
# Synchronizing every unpacked file would double the time of an installation.
mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io"
echo "Creating a Debian $suite root, to run the README's commands as $user"
output=$("${limit[@]}" 600 "${isolated[@]}" debootstrap --variant=minbase --include=make,git,sudo,ca-certificates "$suite" "$root" \
    ${DEBIAN_MIRROR:+"$DEBIAN_MIRROR"} 2>&1) || cannot "$(tail -n 3 <<<"$output")"
cp --remove-destination /etc/resolv.conf /etc/hosts "$root/etc/"
cp "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" "$root/etc/host-ca.crt" # for a proxy with a private CA

home=/root path=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
if [ $user != root ]; then
    home=/home/$user path=/usr/local/bin:/usr/bin:/bin
    chroot "$root" useradd --create-home $user
    echo "$user ALL=(ALL) NOPASSWD:SETENV: ALL" >"$root/etc/sudoers.d/$user"
    echo 'Defaults env_keep += "http_proxy https_proxy no_proxy"' >>"$root/etc/sudoers.d/$user"
fi
checkout=$home/election-agent
git clone --quiet --no-hardlinks . "$root$checkout"
git diff --binary HEAD | git -C "$root$checkout" apply --index --allow-empty
chroot "$root" chown -R $user: $home

# With CI set, a skip fails unless it is listed. Otherwise a package that is not installed would only cause skips.
environment=(HOME="$home" USER="$user" PATH="$path" CI=true EA_TEST_EXPECTED_SKIPS=tests/expected_skips_fresh.txt
    NODE_EXTRA_CA_CERTS=/etc/host-ca.crt)
for name in http_proxy https_proxy no_proxy; do
    [ -z "${!name:-}" ] || environment+=("$name=${!name}")
done
if registry=$(npm config get registry 2>/dev/null); then
    environment+=("npm_config_registry=$registry")
fi

enabled_services() { find "$root"/etc/systemd/system "$root"/etc/rc[2-5].d -type l ! -name 'K*' -printf '%f\n' | sort -u; }
before=$(enabled_services)

# shellcheck disable=SC2016 # expanded by the inner shell
"${limit[@]}" 2400 "${isolated[@]}" bash -euc '
    root=$1 user=$2
    mount --bind "$root" "$root"
    mount -t proc proc "$root/proc"
    mount --rbind /dev "$root/dev"
    mount --rbind /sys "$root/sys"
    chroot --userspec="$user:$user" "$root" env -i "${@:3}"
    exit # keeps this shell as PID 1, which reaps orphans
' - "$root" $user "${environment[@]}" "$checkout/tools/readme_commands.sh"

enabled=$(comm -13 <(echo "$before") <(enabled_services))
if [ -n "$enabled" ]; then
    echo "The commands left services enabled at boot: $(xargs <<<"$enabled")" >&2
    exit 1
fi
