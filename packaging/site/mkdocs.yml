# The site of the manual: packaging/site/build.sh. Paths are those of the repository; packaging/site/hooks.py adds the
# pages outside docs/ and the files that pages link to.
site_name: zk-agent
site_description: A ZooKeeper-compatible coordination server
docs_dir: ../../docs
site_dir: ../../target/site
use_directory_urls: false
strict: true
hooks:
  - hooks.py
theme:
  name: readthedocs
  # It would be loaded from another host.
  highlightjs: false
  navigation_depth: 2
extra_css:
  - packaging/site/site.css
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - Overview: README.md
  - First steps:
      - Tutorial: docs/TUTORIAL.md
      - Examples: docs/examples/README.md
      - Glossary: docs/GLOSSARY.md
  - How to:
      - Connect Kafka, Solr, HBase: docs/APPLICATIONS.md
      - Operate: docs/OPERATING.md
      - History and undelete: docs/HISTORY.md
      - Repair failures: docs/FAILURES.md
      - Secure: docs/SECURITY.md
      - Monitor: docs/MONITORING.md
      - Deploy: docs/DEPLOY.md
      - Migrate from Apache: docs/MIGRATION.md
  - Reference:
      - zkctl: docs/ZKCTL.md
      - Settings: docs/SETTINGS.md
      - Admin port: docs/ADMIN.md
      - systemd: docs/SYSTEMD.md
      - Libraries: docs/LIBRARIES.md
      - Compatibility: docs/COMPATIBILITY.md
      - Performance: docs/PERFORMANCE.md
      - Versions and support: docs/VERSIONS.md
  - For contributors:
      - Contributing: .github/CONTRIBUTING.md
      - Architecture: docs/ARCHITECTURE.md
      - Conventions: docs/CONVENTIONS.md
      - Reporting a vulnerability: .github/SECURITY.md
