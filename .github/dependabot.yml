# Proposes updates to the crates and to the pinned actions. The tools and clients that the tests install are pinned on
# purpose, so they are left out. The cooldown allows time for a compromised release to be withdrawn.
version: 2

updates:
  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    # The requirements in Cargo.toml also bind the users of zkclient, so a maintainer changes them.
    versioning-strategy: lockfile-only
    groups:
      crates:
        patterns: ["*"]
    commit-message:
      prefix: deps

  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]
    commit-message:
      prefix: ci
