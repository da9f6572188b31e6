#!/usr/bin/env bash
# Runs `make run`, the README's demo and `make test` in a new minimal Debian root, where no installed package can hide a
# missing installation step. It tests the tracked files as they are in the working tree, unpacked from a ZIP file into a
# path with a space. The root gets copies of this machine's Python and Node.js, which `make run` must not need.
#
#   fresh_root.sh [--as-root] [--keep] [--release] [SUITE]
#
# The commands run as an ordinary user with sudo, unless --as-root is given. --keep leaves the root for inspection. SUITE is
# bookworm (the default) or trixie. --release runs `make release` in a Git clone instead, with the JDK in JAVA_HOME. The
# exit status is 77 if this machine cannot create a root.
set -euo pipefail
cd "$(dirname "$0")/.."
PATH=$PATH:/usr/sbin

# sudo would replace PATH.
if [ -z "${PYTHON_PREFIX:-}" ]; then
    tools/check_runtimes.sh python node
    PYTHON_PREFIX=$(python3 -c 'import os, sys; print(os.path.realpath(sys.base_prefix))')
    NODE_PREFIX=$(node -p 'path.resolve(process.execPath, "../..")')
    export PYTHON_PREFIX NODE_PREFIX
fi
if [ "$PYTHON_PREFIX" = /usr ]; then
    echo "cannot create a Debian root: Python must be installed in a directory of its own, so that it can be copied" >&2
    exit 77
fi
if [ "$(id -u)" != 0 ]; then
    sudo -n true 2>/dev/null || { echo "cannot create a Debian root: root privileges are required" >&2; exit 77; }
    exec sudo --preserve-env=DEBIAN_MIRROR,JAVA_HOME,NODE_PREFIX,PYTHON_PREFIX,SSL_CERT_FILE,http_proxy,https_proxy,no_proxy \
        tools/fresh_root.sh "$@"
fi

user=user keep=false release=false suite=bookworm
for argument; do
    case $argument in
    --as-root) user=root ;;
    --keep) keep=true ;;
    --release) release=true ;;
    bookworm | trixie) suite=$argument ;;
    *) echo "usage: fresh_root.sh [--as-root] [--keep] [--release] [bookworm|trixie]" >&2; exit 2 ;;
    esac
done

if $release && ! grep -qsE '^JAVA_VERSION="(2[5-9]|[3-9][0-9])' "${JAVA_HOME:-}/release"; then
    echo "--release requires JAVA_HOME to name a JDK 25 or later, because Debian 12 has none" >&2
    exit 2
fi

root=$(mktemp -d "/var/tmp/election-$suite.XXXXXX")
trap 'if $keep; then echo "The root remains in $root"; else rm -rf --one-file-system "$root"; fi' EXIT
echo "Creating a Debian $suite root, to run the commands as $user"
if $release; then unpacker=git; else unpacker=unzip; fi
tools/debian_root.sh create "$root" "$suite" "make,$unpacker,sudo,ca-certificates,libatomic1" # Node.js needs the last one
# Debian's installer and its container images add this source. On Debian 12, only it has clang-22.
sed -i -E 'p; s/^(deb \S+) (\S+) /\1-security \2-security /' "$root/etc/apt/sources.list"
cp "${SSL_CERT_FILE:-/etc/ssl/certs/ca-certificates.crt}" "$root/etc/host-ca.crt" # for a proxy with a private CA

runtimes=/opt/runtimes/bin
mkdir -p "$root$runtimes"
cp -a "$PYTHON_PREFIX" "$root/opt/python"
ln -s /opt/python/bin/python3 "$root$runtimes"
cp -a "$NODE_PREFIX"/bin/{node,npm,npx} "$root$runtimes"
install -d "$root/opt/runtimes/lib/node_modules"
cp -a "$NODE_PREFIX/lib/node_modules/npm" "$root/opt/runtimes/lib/node_modules"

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
if $release; then
    cp -rL "$JAVA_HOME" "$root/opt/jdk"
    path=/opt/jdk/bin:$runtimes:$path
    command=(make -C "$checkout" release)
else
    download="election-agent-main (1)" # the name of a second download
    tree=$(git -C "$root$checkout" write-tree)
    git -C "$root$checkout" archive --prefix="$download/" --output="$root$home/source.zip" "$tree"
    rm -rf "${root:?}$checkout"
    chroot "$root" unzip -q "$home/source.zip" -d "$home"
    command=("$home/$download/tools/readme_commands.sh" "$runtimes")
fi
chroot "$root" chown -R $user: $home

# With CI set, a skip fails unless it is listed. Otherwise a package that is not installed would only cause skips.
environment=(HOME="$home" USER="$user" PATH="$path" CI=true EA_TEST_EXPECTED_SKIPS=tests/expected_skips_fresh.txt
    BUILD_WERROR=true NODE_EXTRA_CA_CERTS=/etc/host-ca.crt PIP_CERT=/etc/host-ca.crt)
for name in PIP_INDEX_URL http_proxy https_proxy no_proxy; do
    [ -z "${!name:-}" ] || environment+=("$name=${!name}")
done
if registry=$(npm config get registry 2>/dev/null); then
    environment+=("npm_config_registry=$registry")
fi
if index=$(python3 -m pip config get global.index-url 2>/dev/null); then
    environment+=("PIP_INDEX_URL=$index")
fi

# debhelper depends on man-db, whose timer only indexes the man pages.
enabled_services() { find "$root"/etc/systemd/system "$root"/etc/rc[2-5].d -type l ! -name 'K*' ! -name man-db.timer -printf '%f\n' | sort -u; }
before=$(enabled_services)

# All processes end with the PID namespace. The shell stays as its PID 1, which reaps orphans.
# --foreground lets Ctrl-C through; unshare ignores SIGTERM.
timeout --foreground --signal=KILL 2400 unshare --mount --pid --fork --kill-child --mount-proc bash -c '"$@"; exit' - \
    tools/debian_root.sh run "$root" $user:$user "${environment[@]}" "${command[@]}"

enabled=$(comm -13 <(echo "$before") <(enabled_services))
if [ -n "$enabled" ]; then
    echo "The commands left services enabled at boot: $(xargs <<<"$enabled")" >&2
    exit 1
fi
