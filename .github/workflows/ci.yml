# Runs .ci/run, and for a pull request also `make test` by itself. Every night and for a tag, it runs .ci/run --full.
# For a tag, it also builds and tests the release, and attaches its files to a draft release. It publishes nothing.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    - cron: "17 2 * * *"

permissions:
  contents: read

jobs:
  quick:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      image: debian:12
      options: --init # the tests need a PID 1 that reaps orphans
    env:
      BUILD_WERROR: "true"
      EA_TEST_EXPECTED_SKIPS: tests/expected_skips_fresh.txt
    steps:
      - name: Install Git and make
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates curl git libatomic1 make
          git config --system --add safe.directory '*' # the runner's user owns the workspace
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility tests build earlier commits
          persist-credentials: false
      - &node
        uses: actions/setup-node@v7
        with:
          node-version: "26"
      # tools/deps.sh also uses micromamba, for the programs that Debian 12 lacks.
      - &micromamba
        uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # The Python of actions/setup-python needs a newer glibc than this container has.
      - &python
        name: Install Python
        run: |
          micromamba create -y -q -p /opt/python -c conda-forge --override-channels "python=$(cat .python-version)"
          ln -s /opt/python/bin/python3 /usr/local/bin/
      - run: make deps-test
      # As root, some tests would create namespaces, which this container does not allow.
      - name: Run make test as an ordinary user
        run: |
          useradd --create-home tester
          chown -R tester: .
          runuser -u tester -- make test

  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: debian:12
      # The tests create namespaces and Debian roots, and need a PID 1 that reaps orphans.
      options: --privileged --init
    steps:
      - name: Install Git and make
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates curl git libatomic1 make
          git config --system --add safe.directory '*' # the runner's user owns the workspace
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the compatibility tests build earlier commits
          persist-credentials: false
      - name: Compare the tag with the version
        if: github.ref_type == 'tag'
        run: |
          version=$(sed -n "s/^  version: '\(.*\)',$/\1/p" meson.build)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "tag $GITHUB_REF_NAME does not match the version in meson.build; expected v$version" >&2
            exit 1
          fi
      - uses: actions/setup-go@v7
        with:
          go-version-file: go.work
      - uses: actions/setup-java@v6
        with:
          distribution: temurin
          java-version: "25"
      - *node
      - *micromamba
      - *python
      # The stage `readme` builds with clang 22, and the others with this compiler. It has a sysroot of its own, and does not
      # search Debian's multiarch directories.
      - name: Install GCC 16, CMake 4.4 and Maven 3.10
        run: |
          micromamba create -y -q -p /opt/tools -c conda-forge --override-channels gcc=16 cmake=4.4
          ln -s /opt/tools/bin/cmake /usr/local/bin/
          options="--sysroot=/ -B/usr/lib/x86_64-linux-gnu -idirafter /usr/include/x86_64-linux-gnu"
          printf '#!/bin/sh\nexec /opt/tools/bin/gcc %s "$@"\n' "$options" >/usr/local/bin/gcc-16
          chmod +x /usr/local/bin/gcc-16
          curl --fail --silent https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz | tar -xz -C /opt
          ln -s /opt/apache-maven-3.10.3/bin/mvn /usr/local/bin/
      - run: .ci/run ${{ (github.event_name == 'schedule' || github.ref_type == 'tag') && '--full' || '' }}
      - if: github.ref_type == 'tag'
        run: make release test-release
      - if: github.ref_type == 'tag'
        uses: actions/upload-artifact@v7
        with:
          name: election-agent-${{ github.ref_name }}
          path: build/release
          if-no-files-found: error

  # A separate job, so that no build or test runs with write access.
  draft:
    if: github.ref_type == 'tag'
    needs: ci
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: election-agent-${{ github.ref_name }}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes "" ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
