# Publishes a release when a version tag is pushed. packaging/README.md describes the setup, and
# tests/hosts/release/rehearse.sh runs the same scripts against servers on loopback.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

# A release takes the earlier packages from their release pages, so it must wait for the one before it.
concurrency: release

# Only the jobs `settings` and `sign` get the signing key. They must run no crate's code and only GitHub's own actions.
jobs:
  settings:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - run: packaging/release/settings.py "$GITHUB_REF_NAME"
      - name: Import the signing key from the secret RELEASE_KEY
        run: printenv KEY | gpg --batch --import
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
      - name: Export the public keys, with which the build verifies the earlier releases
        run: |
          gpg --batch --list-secret-keys "${RELEASE_KEY_FINGERPRINT:?}"
          gpg --batch --armor --export > public-keys.asc
        env:
          RELEASE_KEY_FINGERPRINT: ${{ vars.RELEASE_KEY_FINGERPRINT }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: public-keys
          path: public-keys.asc
          if-no-files-found: error

  gate:
    needs: settings
    uses: ./.github/workflows/ci.yml

  build:
    needs: gate
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100.1-bookworm
      # The installation test creates namespaces.
      options: --privileged --init
    env:
      ZK_TOOLCHAIN: /opt/zkpeer/toolchain/env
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
      - name: Install the tools
        run: |
          git config --global safe.directory "$PWD"
          tests/setup.sh release
          # The static zkctl must contain the current glibc, whose source is part of the release.
          apt-get install --yes libc6-dev
          echo /opt/zkpeer/helm3/env/bin >> "$GITHUB_PATH"
          cargo fetch --locked
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: public-keys
          path: target
      - name: Build with a temporary key
        run: |
          gpg --batch --import target/public-keys.asc
          gpg --batch --passphrase '' --quick-generate-key '<temporary@localhost>' rsa3072 sign never
          RELEASE_KEY_FINGERPRINT=temporary@localhost packaging/release/build.sh "$GITHUB_REF_NAME" target/public
      - name: Test and install
        run: |
          tests/hosts/release/programs.sh
          tests/hosts/release/files.py target/public/files target/debug/xtask target/public/site
          tests/hosts/release/glibc.py target/public/files x86_64 aarch64
          tests/hosts/release/mixed.py target/public/files
          tests/hosts/release/install.sh "$GITHUB_REF_NAME" target/public
      # Unlike a tar file, an artifact cannot bring symbolic links into the job that has the key.
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: build
          path: target/public
          include-hidden-files: true
          if-no-files-found: error

  sign:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends rpm createrepo-c
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: build
          path: target/public
      - name: Import the signing key from the secret RELEASE_KEY
        run: printenv KEY | gpg --batch --import
        env:
          KEY: ${{ secrets.RELEASE_KEY }}
      - run: packaging/release/sign.sh "$GITHUB_REF_NAME" target/public
        env:
          RELEASE_KEY_FINGERPRINT: ${{ vars.RELEASE_KEY_FINGERPRINT }}
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: files
          path: target/public/files
          if-no-files-found: error
      # actions/upload-pages-artifact would omit the site's .github directory, which has the security policy.
      - run: tar --create --file target/artifact.tar --directory target/public/site .
      - uses: actions/upload-artifact@ea165f8d65b6e75b540449e92b4886f43607fa02 # v4.6.2
        with:
          name: github-pages
          path: target/artifact.tar
          if-no-files-found: error

  # Each of the remaining jobs can write to one place, runs no compiled code, and can be repeated if it fails.
  registry:
    needs: sign
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@11d5960a326750d5838078e36cf38b85af677262 # v4.4.0
        with:
          persist-credentials: false
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: files
          path: target/public/files
      - run: packaging/release/push.sh "$GITHUB_REF_NAME" target/public
        env:
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD }}
          GITHUB_TOKEN: ${{ github.token }}

  release-page:
    needs: registry
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@d3f86a106a0bac45b974a628896c90dbdf5c8093 # v4.3.0
        with:
          name: files
      - run: |
          sha256sum --check --strict SHA256SUMS
          changelog=$GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "Read the [changelog]($changelog) before you upgrade." ./*
        env:
          GH_REPO: ${{ github.repository }}
          GH_TOKEN: ${{ github.token }}

  site:
    needs: release-page
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@d6db90164ac5ed86f2b6aed7e0febac5b3c0c03e # v4.0.5
