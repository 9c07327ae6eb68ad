# Runs the jobs side by side for each change, and the long tests and the fuzzers every night. See docs/internals/testing.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * *'

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        command: >-
          ${{ fromJSON(github.event_name == 'schedule' && '["scripts/test --long"]' ||
          '[".ci/run", "scripts/test slow", "scripts/test release", "scripts/test tsan", "scripts/test gcc"]') }}
    env:
      # Nothing would ever read the compiler cache.
      CCACHE_DISABLE: 1
    runs-on: ubuntu-latest
    timeout-minutes: ${{ github.event_name == 'schedule' && 360 || 180 }}
    container:
      # The C++ linters are pinned to this release.
      image: debian:12
      # Some tests mount file systems, and others leave orphans for an init to reap.
      options: --privileged --init
    steps:
      # Without Git, the checkout would have no history, which the linters read.
      - run: apt-get update && apt-get install -y ca-certificates git procps python3
      - run: git config --system safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      # scripts/setup gets the toolchain, a current Git, sshd and SeaweedFS with it.
      - uses: mamba-org/setup-micromamba@v2
      - run: scripts/setup --toolchain >>"$GITHUB_PATH"
      - run: ${{ matrix.command }}

  fuzz:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 240
    container:
      image: debian:12
      options: --init
    steps:
      - run: apt-get update && apt-get install -y ca-certificates git python3
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - run: scripts/setup --toolchain >>"$GITHUB_PATH"
      - run: scripts/fuzz
      - run: scripts/fuzz --seconds 1800 conflict_scenario conflict_scenario_git
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: findings
          path: build/fuzz/findings
