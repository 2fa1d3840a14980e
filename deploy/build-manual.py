#!/usr/bin/env python3
"""Builds the site of the manual in the target directory, and prints the path of its first page.

mdBook reads a copy of docs/ that also has the linked files of the repository, so that the site is self-contained.
"""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
DOCS = ROOT / "docs"
UPWARD_LINK = re.compile(r"(?<=\]\()(\.\./[^)#]*)[^)]*")


def site_link(link: re.Match, page: Path, copy: Path) -> str:
    """Returns the link for the site. A target outside docs/ is added to the copy as text, a directory as a listing."""
    target = (DOCS / page.parent / link[1]).resolve()
    if target.is_relative_to(DOCS):
        return link[0]
    # mdBook replaces `.md` in links.
    file = copy / "repository" / f"{target.relative_to(ROOT)}.txt".replace(".md", "")
    if target.is_dir():
        text = "".join(f"{entry.relative_to(ROOT)}\n" for entry in sorted(target.iterdir()))
    else:
        text = target.read_text("utf-8")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text, "utf-8")
    return os.path.relpath(file, copy / page.parent)


def main() -> None:
    site = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "manual"
    with tempfile.TemporaryDirectory() as book:
        shutil.copy(ROOT / "book.toml", book)
        copy = shutil.copytree(DOCS, Path(book) / "docs")
        for file in DOCS.rglob("*.md"):
            page = file.relative_to(DOCS)
            text = UPWARD_LINK.sub(lambda link: site_link(link, page, copy), file.read_text("utf-8"))
            (copy / page).write_text(text, "utf-8")
        subprocess.run(["mdbook", "build", "--dest-dir", site, book], check=True)
    print(site / "index.html")


if __name__ == "__main__":
    main()
