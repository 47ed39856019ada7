# Configuration of the documentation site, which packaging/site/build.sh builds. Page paths are relative to the repository
# root. packaging/site/hooks.py adds the navigation, the pages outside docs/ and the files that pages link to.
site_name: zk-agent
site_description: A ZooKeeper-compatible coordination server
# The error page needs the site's address to find its styles and links.
site_url: !ENV [SITE_URL, null]
docs_dir: ../../docs
site_dir: ../../target/site
use_directory_urls: false
strict: true
hooks:
  - hooks.py
  - search_index.py
theme:
  name: readthedocs
  # The theme would load highlight.js from a third-party host.
  highlightjs: false
  navigation_depth: 3
  custom_dir: theme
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
