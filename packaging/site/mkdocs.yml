# Configuration of the documentation site, which packaging/site/build.sh builds. Page paths are relative to the repository
# root. packaging/site/hooks.py adds the pages outside docs/ and the files that pages link to.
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
  # The theme would load highlight.js from a third-party host.
  highlightjs: false
  navigation_depth: 2
extra_css:
  - packaging/site/site.css
markdown_extensions:
  # Python-Markdown's own extension does not recognize a fenced block inside a numbered step.
  - pymdownx.superfences
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - Overview: README.md
  - Documentation index: docs/README.md
  - Getting started:
      - Tutorial: docs/TUTORIAL.md
      - Examples: docs/examples/README.md
      - Production checklist: docs/PRODUCTION.md
  - How-to guides:
      - Operating an ensemble: docs/OPERATING.md
      - Containers, Kubernetes and Ansible: docs/DEPLOY.md
      - Connect applications: docs/APPLICATIONS.md
      - Migrate from ZooKeeper: docs/MIGRATION.md
      - Security: docs/SECURITY.md
      - Monitoring: docs/MONITORING.md
      - Upgrade guide: docs/VERSIONS.md
      - History and undelete: docs/HISTORY.md
      - Troubleshooting: docs/FAILURES.md
      - Disaster recovery: docs/RECOVERY.md
  - Reference:
      - zkctl: docs/ZKCTL.md
      - Settings: docs/SETTINGS.md
      - Ensemble reference: docs/ENSEMBLE.md
      - Storage: docs/STORAGE.md
      - TLS and authentication: docs/AUTHENTICATION.md
      - The admin port: docs/ADMIN.md
      - Running under systemd: docs/SYSTEMD.md
      - Client libraries: docs/LIBRARIES.md
      - Differences from ZooKeeper: docs/COMPATIBILITY.md
      - Performance: docs/PERFORMANCE.md
  - Concepts:
      - Guarantees: docs/GUARANTEES.md
      - Glossary: docs/GLOSSARY.md
  - For contributors:
      - Contributing: .github/CONTRIBUTING.md
      - Architecture: docs/ARCHITECTURE.md
      - Conventions: docs/CONVENTIONS.md
      - Reporting a vulnerability: .github/SECURITY.md
