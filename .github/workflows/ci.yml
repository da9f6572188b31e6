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
          apt-get install -y --no-install-recommends ca-certificates git make
          git config --system --add safe.directory '*' # the runner's user owns the workspace
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the compatibility tests build earlier commits
          persist-credentials: false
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
          apt-get install -y --no-install-recommends ca-certificates git make
          git config --system --add safe.directory '*' # the runner's user owns the workspace
      - uses: actions/checkout@v4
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
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.work
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      # tools/deps.sh uses micromamba for the programs that Debian 12 lacks.
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # The Python of actions/setup-python needs a newer glibc than this container has.
      - name: Install Python 3.15
        run: |
          micromamba create -y -q -p /opt/python -c conda-forge --override-channels python=3.15 pip
          mkdir /opt/python-bin
          ln -s /opt/python/bin/python3 /opt/python-bin/
          echo /opt/python-bin >>"$GITHUB_PATH"
      - run: .ci/run ${{ (github.event_name == 'schedule' || github.ref_type == 'tag') && '--full' || '' }}
      - if: github.ref_type == 'tag'
        run: make release test-release
      - if: github.ref_type == 'tag'
        uses: actions/upload-artifact@v4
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
      - uses: actions/download-artifact@v4
        with:
          name: election-agent-${{ github.ref_name }}
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "$GITHUB_REF_NAME" --notes "" ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
