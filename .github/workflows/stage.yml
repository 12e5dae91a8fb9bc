# Runs one stage of .ci/run. The tests mount file systems and create namespaces, so the container is privileged.
name: stage
on:
  workflow_call:
    inputs:
      stage:
        type: string
        required: true
permissions:
  contents: read
jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5.0.0
        with:
          fetch-depth: 0 # the upgrade test builds earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2.0.5
        with:
          micromamba-version: 2.9.0-0
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: git config --system --add safe.directory "$PWD"
      - run: .ci/run "$STAGE"
        env:
          STAGE: ${{ inputs.stage }}
      - uses: actions/upload-artifact@v4.6.2
        if: failure()
        with:
          name: logs
          path: .ci/.cache/${{ inputs.stage }}/*.log
          include-hidden-files: true
