# Only calls .ci/run: the gate for each change and release, and the rest each night. The parts kubernetes
# and publishing are left out: they need cgroup v1, which these runners lack.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call:

permissions:
  contents: read

jobs:
  run:
    name: ${{ matrix.stages || 'gate' }}
    strategy:
      fail-fast: false
      matrix:
        stages: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '[""]' ||
          '["full code/1", "full server/1", "full server/2", "full server/3", "full faults/1", "full faults/2",
          "full clients/1", "full clients/2", "full upgrades/1", "full upgrades/2", "full benchmarks/1",
          "full operations/1", "full operations/2", "full operations/3", "full operations/4", "full packages/1",
          "full packages/2", "full containers/1", "full ansible/1", "full release/1", "full release/2",
          "advisories", "reproduce"]') }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.100.1-bookworm
      # The tests make namespaces, mount loop devices and boot hosts.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@add3a49764cedee8ee24e82dfde87f5bc2914462 # v2.0.7
      - name: Install the languages
        run: |
          .ci/languages.sh /opt/languages
          echo /opt/languages/bin >> "$GITHUB_PATH"
      - run: |
          git config --global safe.directory "$PWD"
          rustup component add clippy rustfmt
      - run: .ci/run ${{ matrix.stages }}
        env:
          # A tag is compared with itself, which selects the whole gate.
          CI_BASE: ${{ github.ref_type == 'tag' && github.sha || github.event.pull_request.base.sha || github.event.before }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        if: failure()
        with:
          name: logs ${{ strategy.job-index }}
          path: target/ci
