#!/usr/bin/env bash
# Installs missing Debian packages for the named sets: build, test (`make test`), deb (`make deb`), clients (`make clients`),
# optional (what `make test` uses if it is present), chaos (`make failovers`), cluster (`make test-cluster`),
# bench (`make bench`), all (everything else).
# "a|b" is a if the release has it, otherwise b. Without apt, only checks the build requirements.
set -euo pipefail
cd "$(dirname "$0")/.."

build=(
    gcc libc6-dev make meson ninja-build pkg-config python3 git
    libuv1-dev libnghttp2-dev "libllhttp-dev|node-llhttp" libprotobuf-c-dev protobuf-c-compiler protobuf-compiler
    libssl-dev libcurl4-openssl-dev libjansson-dev libyaml-dev liblmdb-dev libxxhash-dev zlib1g-dev libcmocka-dev libhiredis-dev libpq-dev
    curl # not to build, but to try what `make run` started
)
test=(
    clang-format
    python3-pytest python3-pytest-xdist python3-grpcio python3-yaml python3-protobuf protobuf-compiler-grpc
    nodejs npm nginx-light haproxy python3-requests redis-server redis-tools postgresql pgbouncer procps openssl g++ tzdata
)
all=(
    clang llvm "libclang-rt-14-dev|libclang-rt-dev" clang-tidy cppcheck shellcheck lua-check pyflakes3 flake8 mypy mandoc wrk zsh fish nghttp2-client prometheus etcd-server etcd-client chromium chromium-driver python3-selenium cmake nftables
    python3-croniter python3-apscheduler python3-celery python3-fastapi python3-uvicorn uwsgi-core uwsgi-plugin-python3
)

clients=(python3-build flit nodejs npm zip default-jdk-headless)
# For the client libraries' linters, and to run the code in docs/clients.
all+=("${clients[@]}" checkstyle junit5 python3-pip python3-flask gunicorn python3-psycopg2 libpostgresql-jdbc-java golang-github-lib-pq-dev
    libspring-context-java libspring-expression-java)

optional=(default-jdk-headless prometheus)
bench=(zookeeper python3-kazoo)
chaos=(patroni python3-etcd etcd-server)
cluster=(containerd runc containernetworking-plugins etcd-server iptables iproute2 openssl procps tzdata python3-pytest python3-yaml)

deb=(debhelper dpkg-dev fakeroot lintian)

wanted=()
for set in "$@"; do
    case $set in
    build) wanted+=("${build[@]}") ;;
    test) wanted+=("${test[@]}") ;;
    all) wanted+=("${all[@]}" "${deb[@]}") ;;
    clients) wanted+=("${clients[@]}") ;;
    optional) wanted+=("${optional[@]}") ;;
    bench) wanted+=("${bench[@]}") ;;
    chaos) wanted+=("${chaos[@]}") ;;
    cluster) wanted+=("${cluster[@]}") ;;
    deb) wanted+=("${deb[@]}") ;;
    *) echo "deps.sh: unknown set '$set' (build, test, optional, all, deb, clients, bench, chaos, cluster)" >&2; exit 2 ;;
    esac
done

# A package counts when it is installed, or when its program came some other way.
present() {
    dpkg-query -W -f '${Status}' "$1" 2>/dev/null | grep -q 'ok installed' && return 0
    case $1 in
    nodejs) command -v node >/dev/null ;;
    default-jdk-headless) [[ $(javac --version 2>&1) =~ javac\ (1[7-9]|[2-9][0-9]) ]] ;;
    npm) command -v npm >/dev/null ;;
    git | make | gcc | curl | containerd | runc) command -v "$1" >/dev/null ;;
    *) return 1 ;;
    esac
}

# Prints these packages, one per line, with each alternative resolved.
choose() {
    for package in "$@"; do
        if [[ $package == *"|"* && $(LC_ALL=C apt-cache policy "${package%|*}") != *"Candidate: "[0-9]* ]]; then
            echo "${package#*|}"
        else
            echo "${package%|*}"
        fi
    done
}

missing=()
if command -v apt-get >/dev/null; then
    for package in "${wanted[@]}"; do
        present "${package%|*}" || present "${package#*|}" || missing+=("$package")
    done
else
    tools/check_requirements.sh
    [ "$*" = build ] || echo "apt-get not found: test and packaging tools are not installed automatically; tools/deps.sh lists them" >&2
fi

if [ ${#missing[@]} -gt 0 ]; then
    echo "Installing ${#missing[@]} packages: ${missing[*]}"
    sudo=
    if [ "$(id -u)" != 0 ]; then
        sudo=$(command -v sudo) && $sudo true || {
            echo "Cannot install packages without root privileges. Run as root:" >&2
            echo "    apt-get install -y --no-install-recommends $(choose "${missing[@]}" | xargs)" >&2
            exit 1
        }
    fi
    log=$(mktemp)
    # Servers that come as packages must not start by themselves: the tests start their own.
    guard=/usr/sbin/policy-rc.d
    made=
    if [ ! -e $guard ]; then
        printf '#!/bin/sh\nexit 101\n' | $sudo tee $guard >/dev/null && $sudo chmod +x $guard && made=1
    fi
    trap '[ -z "$made" ] || $sudo rm -f $guard; rm -f "$log"' EXIT
    # A machine that has just started may be installing its updates: wait for the lock.
    apt=($sudo env DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300)
    for try in 1 2 3; do
        if "${apt[@]}" update >"$log" 2>&1 && mapfile -t chosen < <(choose "${missing[@]}") &&
            "${apt[@]}" install -y --no-install-recommends "${chosen[@]}" >>"$log" 2>&1; then
            break
        fi
        if [ "$try" = 3 ]; then
            tail -30 "$log" >&2
            exit 1
        fi
    done
fi

install_npm_packages() { # DIRECTORY
    local output
    if [ -f "$1/package-lock.json" ] && ! cmp -s "$1/package-lock.json" "$1/node_modules/.installed"; then
        echo "Installing npm packages in $1"
        if output=$(cd "$1" && npm ci --loglevel=error --no-audit --no-fund --fetch-retries=1 2>&1); then
            cp "$1/package-lock.json" "$1/node_modules/.installed"
        else
            grep -im 3 '^npm err' <<<"$output" >&2 || true
            echo "npm ci failed; the JavaScript tests will be skipped. If a proxy uses a private CA," \
                "set NODE_EXTRA_CA_CERTS to its certificate file." >&2
        fi
    fi
}
case " $* " in *" test "*) install_npm_packages tests/integration/js ;; esac
case " $* " in *" test "* | *" clients "*) install_npm_packages clients/typescript ;; esac
case " $* " in *" all "*) install_npm_packages tests/clients/js ;; esac

# What Debian 12 does not have, or not in this version, into this checkout: servers, proxies, Helm, an engine for compose files, Go. Tests that need them
# are skipped without.
programs=()
case " $* " in *" all "*)
    programs+=(kubernetes-server=1.34 kubernetes-helm valkey-server=9 redis-server=8 redis-server=6.2 podman aardvark-dns docker-compose traefik caddy
        grpcurl go-nocgo golangci-lint ruff python=3.13)
    ;;
esac
case " $* " in *" optional "*) programs+=(go-nocgo) ;; esac
case " $* " in *" cluster "*) programs+=(kubernetes-server=1.34 kubernetes-client=1.34 kubernetes-helm coredns) ;; esac
for program in "${programs[@]}"; do
    dir=.deps/$program
    if [ ! -e "$dir/.installed" ] && command -v micromamba >/dev/null; then
        echo "Installing $program"
        if said=$(rm -rf "$dir" && timeout --foreground --verbose 300 micromamba create -y -q -p "$PWD/$dir" -c conda-forge --override-channels "$program" 2>&1); then
            touch "$dir/.installed"
        else
            tail -3 <<<"$said" >&2
        fi
    fi
done
