#!/usr/bin/env bash
# sysroot.sh DIRECTORY [ARCHITECTURE]: unpacks Debian's libraries into DIRECTORY/root, and lists each package's files in
# DIRECTORY/contents. For arm64, the default, it also writes DIRECTORY/cross.ini for Meson.
# It reads this machine's apt sources but keeps its own apt state, so it needs no privileges and adds no architecture to dpkg.
set -euo pipefail
mkdir -p "${1:?usage: sysroot.sh DIRECTORY [ARCHITECTURE]}"
dir=$(realpath "$1")
root=$dir/root architecture=${2:-arm64}
packages=(
    libc6-dev libcmocka-dev libcurl4-openssl-dev libhiredis-dev libjansson-dev liblmdb-dev libnghttp2-dev libpq-dev
    libprotobuf-c-dev libssl-dev libuv1-dev libxxhash-dev libyaml-dev zlib1g-dev ca-certificates libgcc-12-dev
)

mkdir -p "$dir"/apt/{lists,archives,empty}/partial
: >"$dir/apt/status"
cat >"$dir/apt/config" <<END
#clear APT::Architectures;
#clear APT::Update;
APT { Architecture "$architecture"; Architectures { "$architecture"; }; Sandbox::User "$(id -un)"; };
Acquire { Languages "none"; Retries "3"; };
Dir { State "$dir/apt"; State::status "$dir/apt/status"; Cache "$dir/apt"; };
END
apt=(apt-get -qq --config-file "$dir/apt/config")
# An unrelated repository may fail. If Debian's does, the download reports it.
output=$("${apt[@]}" update 2>&1) || tail -n 5 <<<"$output" >&2
# Some of these libraries are linked in, so each run fetches their security updates.
download=("${apt[@]}" install --yes --download-only --no-install-recommends "${packages[@]}")
"${download[@]}"
# autoclean would keep a superseded version that Debian still offers. With an empty cache, apt lists every current file.
current=$("${download[@]}" --print-uris -o Dir::Cache::archives=empty)
for package in "$dir"/apt/archives/*.deb; do
    [[ $current == *" ${package##*/} "* ]] || rm "$package"
done

unpacked=$(cd "$dir/apt/archives" && echo "$root" ./*.deb)
if [ "$(cat "$dir/unpacked" 2>/dev/null)" != "$unpacked" ]; then
    rm -rf "$root" "$dir/unpacked" "$dir/contents"
    mkdir "$dir/contents"
    for package in "$dir"/apt/archives/*.deb; do
        dpkg-deb --vextract "$package" "$root" >"$dir/contents/${package##*/}"
    done
    # An absolute link would lead to this machine's files.
    find "$root" -type l -lname '/*' -print0 | while IFS= read -rd '' link; do
        ln -sfnr "$root$(readlink "$link")" "$link"
    done
    echo "$unpacked" >"$dir/unpacked"
fi

[ "$architecture" = arm64 ] || exit 0
cross="[binaries]
c = ['clang-22', '--target=aarch64-linux-gnu', '--sysroot=$root']
c_ld = 'lld-22'
ar = 'ar'
pkgconfig = 'pkg-config'

[properties]
sys_root = '$root'
pkg_config_libdir = '$root/usr/lib/aarch64-linux-gnu/pkgconfig'

[host_machine]
system = 'linux'
cpu_family = 'aarch64'
cpu = 'aarch64'
endian = 'little'"
# Meson configures again whenever the file is written.
[ "$(cat "$dir/cross.ini" 2>/dev/null)" = "$cross" ] || echo "$cross" >"$dir/cross.ini"
