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
  test:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: 20
      # Each command installs only what it needs, so in this order a package in the wrong set fails.
      - run: npm start </dev/null
      - run: npm test
      - run: npm run types
      - run: npm run lint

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
          node-version: 24
      - run: npm run search -- --minutes 60
        env:
          # These groups need root, or packages of Debian.
          TEST_LEAVE_OUT: browser cluster
