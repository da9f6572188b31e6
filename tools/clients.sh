#!/usr/bin/env bash
# Builds the packages of the client libraries.
# Usage: clients.sh DIRECTORY [python] [typescript] [go] [java]   (default: all four)
set -euo pipefail
mkdir -p "${1:?usage: clients.sh DIRECTORY [LANGUAGE...]}"
out=$(realpath "$1")
shift
root=$(realpath "$(dirname "$0")/..")
version=$(sed -n "s/^  version: '\(.*\)',/\1/p" "$root/meson.build")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Each function runs in a copy of clients/LANGUAGE and prints the path of the package.

build_python() {
    python3 -m build --wheel --no-isolation --outdir "$out" >&2
    local wheel=$out/election_agent_client-$version-py3-none-any.whl
    chmod 644 "$wheel" # the build backend leaves it readable only by its owner
    ls "$wheel"
}

build_typescript() {
    ln -s "$root/clients/typescript/node_modules" .
    npm pack --offline --pack-destination "$out" >&2
    ls "$out/election-agent-client-$version.tgz"
}

# The layout is that of a module proxy, for GOPROXY=file://DIRECTORY/go.
build_go() {
    local module dir released minimum
    module=$(sed -n 's/^module //p' go.mod)
    dir=$out/go/$module/@v
    mkdir -p "$dir" "$work/zip/$module@v$version"
    cp -r . "$work/zip/$module@v$version"
    # `go get` reads the go.mod of the version that a program requires before it can upgrade it.
    # go.sum has that file's checksum, so each release in the changelog keeps its text.
    sed -n 's/^## \([0-9][0-9.]*\).*/\1/p' "$root/CHANGELOG.md" | while read -r released; do
        case $released in
        0.* | 1.[01].*) minimum=1.21 ;;
        *) minimum=1.27 ;;
        esac
        printf 'module %s\n\ngo %s\n' "$module" "$minimum" >"$dir/v$released.mod"
    done
    cp go.mod "$dir/v$version.mod"
    echo "v$version" >"$dir/list"
    echo "{\"Version\":\"v$version\"}" >"$dir/v$version.info"
    rm -f "$dir/v$version.zip"
    (cd "$work/zip" && zip -qrD "$dir/v$version.zip" .)
    ls "$dir/v$version.zip"
}

build_java() {
    local name=$out/election-agent-client-$version
    local jvm=(-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC) # halves the CPU time of a short run
    grep -q "<version>$version<" pom.xml || { echo "pom.xml: expected version $version" >&2; return 1; }
    [[ $(javac --version 2>&1) =~ javac\ (2[5-9]|[3-9][0-9]) ]] || { echo "the Java library requires JDK 25 or later in PATH" >&2; return 1; }
    find src/main -name '*.java' -exec javac "${jvm[@]}" --release 25 -encoding UTF-8 -g -d classes {} +
    install -D -m 644 -t common/META-INF LICENSE README.md
    jar --create --file "$name.jar" --module-version "$version" -C classes . -C common .
    jar --create --file "$name-sources.jar" -C src/main/java . -C common .
    javadoc "${jvm[@]}" -quiet -notimestamp -encoding UTF-8 -Xdoclint:all,-missing \
        -d javadoc --source-path src/main/java --module electionagent.client >&2
    jar --create --file "$name-javadoc.jar" -C javadoc . -C common .
    cp pom.xml "$name.pom"
    ls "$name.jar"
}

[ $# -gt 0 ] || set -- python typescript go java
for language; do
    declare -F "build_$language" >/dev/null ||
        { echo "unknown language \"$language\"; use python, typescript, go or java" >&2; exit 2; }
    # Go's tests read clients/testdata, which is outside the module.
    tar -C "$root/clients" --exclude={node_modules,dist,target,'*_test.go'} -c "$language" | tar -C "$work" -x
    cp "$root/LICENSE" "$work/$language"
    # Bash would ignore `set -e` in a foreground command whose status is tested.
    (cd "$work/$language" && "build_$language") 2>"$work/log" &
    wait $! || { cat "$work/log" >&2; exit 1; }
done
