# SPDX-License-Identifier: Apache-2.0
# The site that `make docs` builds. Its navigation comes from the lists in docs/README.md.
site_name: Tidegate
site_dir: build/docs/site
hooks: [scripts/docs/hooks.py]
extra_css: [site.css]

strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: readthedocs
  highlightjs: false # it would be loaded from another host

markdown_extensions:
  - toc: {permalink: true}
