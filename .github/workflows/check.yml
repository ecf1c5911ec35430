# This workflow runs the static checks and the unit tests. It has passed actionlint, but has not run on GitHub.
name: check

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  check:
    runs-on: ubuntu-24.04
    container: debian:12
    timeout-minutes: 45
    steps:
      # Without Git, the checkout action downloads an archive, and the tests cannot read earlier releases.
      - name: Install Git and npm
        run: apt-get update && apt-get install --yes --no-install-recommends ca-certificates git npm
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
          persist-credentials: false
      - name: Install the programs that the unit tests use
        run: awk '!/^#/ { print $2 }' scripts/unit-test-programs.txt | xargs apt-get install --yes --no-install-recommends
      # Root in a container cannot mount or create namespaces, so the checks run as an ordinary user.
      - name: Run scripts/check
        run: |
          useradd --create-home tester
          chown -R tester: .
          runuser -u tester -- scripts/check
