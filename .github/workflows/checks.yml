name: Checks

on:
  push:
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    strategy:
      fail-fast: false
      matrix:
        # A change gets a plain run. A scheduled or manual run has all parts of `.ci/run --all`.
        parts: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request')
          && '["quick selection source"]'
          || '["quick selection source", "tests", "platforms", "model mutants random", "heap", "power"]') }}
    runs-on: ubuntu-latest
    timeout-minutes: 270
    # The checks install packages of Debian, mount file systems, and create network namespaces.
    container:
      image: node:26-bookworm
      options: --init --privileged --shm-size=2g
    steps:
      - uses: actions/checkout@v5
        with:
          # The tests take earlier releases from the history.
          fetch-depth: 0
      # The checkout belongs to the runner's user, and git refuses another user's repository.
      - run: chown -R root:root .
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run --install ${{ matrix.parts }}

  search:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          # Some searches run earlier releases, which they take from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: npm run search -- --minutes 60
        env:
          # These groups need root, or packages of Debian.
          TEST_LEAVE_OUT: browser cluster
