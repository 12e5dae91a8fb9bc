name: vulnerabilities
on:
  schedule:
    - cron: "17 4 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  vulnerabilities:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: golang:1.27-trixie
    steps:
      - uses: actions/checkout@v5.0.0
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory "$PWD"
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
