"""Checks every page and heading of the manual that a file of the repository refers to."""
import functools
import re
import unittest

import system_modules  # noqa: F401
from manual import BLOCK, ROOT

DOCS = ROOT / "docs"
FOLDERS = "admin base broker clients cluster cmake deploy docs plugins storage tests .ci".split()
LINK = re.compile(r"\]\((?!https?:)([^)]+)\)")
ANCHOR = re.compile(r'<a id="([\w-]+)">')
# A path from the root of the repository, of the installed manual, or of docs/.
MENTION = re.compile(r"(?:\bdocs/|/doc/avocet/|"
                     r"(?<![\w/.-])(?=(?:start|guides|operations|reference)/))"
                     r"([\w/-]+\.md(?:#[\w-]+)?)")


@functools.cache
def sources():
    paths = [*ROOT.glob("*.md"), *(path for name in FOLDERS for path in (ROOT / name).rglob("*"))]
    return {path: path.read_text(errors="replace") for path in paths
            if path.is_file() and not {"__pycache__", "node_modules"} & set(path.parts)}


@functools.cache
def anchors(page):
    text = BLOCK.sub("", page.read_text())
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            for heading in re.findall(r"^#+ (.*)$", text, re.M)} | set(ANCHOR.findall(text))


def resolve(page, link):
    name, _, anchor = link.partition("#")
    return (page.parent / name).resolve() if name else page, anchor


def exists(target, anchor):
    return target.exists() and (not anchor or anchor in anchors(target))


class LinkTest(unittest.TestCase):
    def test_links_lead_to_files_and_headings(self):
        broken = [f"{page.relative_to(ROOT)}: {link}"
                  for page, text in sources().items() if page.suffix == ".md"
                  for link in LINK.findall(text) if not exists(*resolve(page, link))]
        self.assertFalse(broken, "\n" + "\n".join(broken))

    def test_code_alerts_and_messages_name_pages_that_exist(self):
        mentions = [(path, link) for path, text in sources().items() if ".md" in text
                    for link in MENTION.findall(text)]
        self.assertIn(ROOT / "deploy/monitoring/avocet-alerts.yml", dict(mentions))
        broken = [f"{path.relative_to(ROOT)}: {link}" for path, link in mentions
                  if not exists(*resolve(DOCS / "index", link))]
        self.assertFalse(broken, "\n" + "\n".join(broken))

    def test_every_page_can_be_reached_from_the_readme(self):
        pages = set(DOCS.rglob("*.md"))
        pending = [ROOT / "README.md"]
        while pending:
            page = pending.pop()
            linked = pages & {resolve(page, link)[0] for link in LINK.findall(page.read_text())}
            pages -= linked
            pending += linked
        self.assertEqual(pages, set())


if __name__ == "__main__":
    unittest.main(verbosity=2)
