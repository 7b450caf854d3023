# SPDX-License-Identifier: Apache-2.0
"""MkDocs hooks. The pages are written to be read in the source tree; these adapt them to a site."""

import logging
import os
import re
import textwrap
from pathlib import Path

from mkdocs.structure.files import File

SOURCE = Path(__file__).resolve().parents[2]
DOCS = SOURCE / "docs"
# Pages outside docs/ -> their names in the site.
TOP_PAGES = {
    SOURCE / "README.md": "guide/introduction.md",
    SOURCE / "CHANGELOG.md": "reference/changelog.md",
    SOURCE / "SECURITY.md": "reference/security-policy.md",
    SOURCE / "ARCHITECTURE.md": "internals/architecture.md",
    SOURCE / "CONTRIBUTING.md": "internals/contributing.md",
}
LINK = re.compile(r"\[([^\[\]]*)\]\((?!\w+:)([^)#\s]+)(#[^)\s]*)?\)")
# The theme never wraps table cells or inline code, and scrolls its search box out of view.
STYLE = """
.wy-nav-content { max-width: 1000px; }
.rst-content .section table.docutils :is(td, th),
.rst-content :not(pre) > code { white-space: normal; }
.wy-side-nav-search { position: sticky; top: 0; }
.wy-menu a { scroll-margin-top: 200px; }
"""

log = logging.getLogger("mkdocs.hooks")


def site_name(path):
    """Returns None for a file that is not part of the site."""
    return str(path.relative_to(DOCS)) if path.is_relative_to(DOCS) else TOP_PAGES.get(path)


def on_config(config):
    """Up to its terms, each heading of the index is a section, and each list item a page."""
    config.nav = [{"Home": "README.md"}]
    sections = [config.nav]
    for line in (DOCS / "README.md").read_text().split("\n## Terms")[0].splitlines():
        if heading := re.match(r"#(#+) (.*)", line):
            sections[len(heading[1]) :] = [[]]
            sections[-2].append({heading[2]: sections[-1]})
        elif line.startswith("- ") and (link := LINK.match(line, 2)):
            sections[-1].append({link[1]: site_name((DOCS / link[2]).resolve())})


def on_files(files, config):
    files.append(File.generated(config, "site.css", content=STYLE))
    for path, name in TOP_PAGES.items():
        files.append(File.generated(config, name, abs_src_path=str(path)))


def on_page_markdown(markdown, page, **_):
    def convert(link):
        text, target, anchor = link.groups("")
        path = (Path(page.file.abs_src_path).parent / target).resolve()
        if name := site_name(path):  # MkDocs checks these
            return f"[{text}]({os.path.relpath(name, os.path.dirname(page.file.src_uri))}{anchor})"
        if not path.exists():
            log.warning("%s links to %s, which does not exist", page.file.abs_src_path, target)
        name = os.path.relpath(path, SOURCE)
        return text if name in text else f"{text} (`{name}`)"

    # In a table, GitHub needs a backslash before a | in code, and Python-Markdown would print it.
    def unescape(row):
        return re.sub(r"`.*?`", lambda code: code[0].replace(r"\|", "|"), row[0])

    # Inside a list item, Python-Markdown knows only indented code blocks.
    def indent(block):
        return textwrap.indent(textwrap.dedent(block[1]), " " * 8)

    markdown = re.sub(r"(?ms)^ +```\w*\n(.*?)^ +```\n", indent, LINK.sub(convert, markdown))
    return re.sub(r"(?m)^\|.*", unescape, markdown)
