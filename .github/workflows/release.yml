# Builds, tests and publishes the files of a release when a version tag is pushed. See packaging/README.md.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.95.0-bookworm
      options: --init
    env:
      ZK_TOOLCHAIN: /opt/zkpeer/toolchain/env
      KEY_FINGERPRINT: ${{ vars.RELEASE_KEY_FINGERPRINT }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the tools
        run: |
          git config --global safe.directory "$PWD"
          tests/setup.sh release
          cargo fetch --locked
      - name: Import the signing key
        if: env.KEY_FINGERPRINT != ''
        run: printenv KEY | gpg --batch --import
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
      - name: Build
        run: cargo xtask publish --arch amd64,arm64 --tag "$GITHUB_REF_NAME" ${KEY_FINGERPRINT:+--key "$KEY_FINGERPRINT"}
      - name: Test the files
        run: |
          tests/hosts/release/files.py target/publish target/debug/xtask
          tests/hosts/release/glibc.py target/publish x86_64 aarch64
          tests/hosts/release/mixed.py target/publish
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: target/publish
          if-no-files-found: error

  # Only this job can write to the repository, and it runs no code from the build.
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - name: Create the release page
        run: |
          sha256sum --check --strict SHA256SUMS
          rm -r apt dnf
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}
