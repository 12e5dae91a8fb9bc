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
    timeout-minutes: ${{ inputs.stage == 'nightly' && 340 || 90 }}
    container:
      image: golang:1.27-trixie
      options: --privileged --init
    env:
      CACHED: |
        ~/.cache/go-build
        ~/.cache/staticcheck
        ~/.npm
        /go/pkg/mod
        bin/commits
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
      # Each run saves a new entry, and starts from the newest one. Go drops what no build has used for five days.
      - uses: actions/cache/restore@v4.2.4
        id: cache
        with:
          path: ${{ env.CACHED }}
          key: ${{ inputs.stage }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: ${{ inputs.stage }}-
      # Installed clients and servers count as current if they exist, so they are kept only while their versions stay the same.
      - uses: actions/cache@v4.2.4
        with:
          path: test/compat/.cache
          key: installed-${{ inputs.stage }}-${{ hashFiles('test/integration', 'test/compat/**') }}
      - run: .ci/run "$STAGE"
        env:
          STAGE: ${{ inputs.stage }}
      - uses: actions/cache/save@v4.2.4
        if: ${{ !cancelled() }}
        with:
          path: ${{ env.CACHED }}
          key: ${{ steps.cache.outputs.cache-primary-key }}
      - uses: actions/upload-artifact@v4.6.2
        if: failure()
        with:
          name: logs
          path: .ci/.cache/${{ inputs.stage }}/*.log
          include-hidden-files: true
