"""Finds broken links in Markdown pages, and pages that no index lists."""

import re
from collections import Counter
from pathlib import Path
from urllib.parse import unquote

FENCED = r"(?ms)^ *```.*?^ *```"


def unlisted_pages(docs: Path) -> list[str]:
    """Returns the pages that no README.md links to. The suite `examples` checks the index of the examples."""
    listed = {
        (index.parent / link).resolve()
        for index in [docs / "README.md", *docs.glob("dev/README.md")]
        for link in re.findall(r"\]\(([^)#]+)", without_code(index))
    }
    pages = {*docs.glob("*.md"), *docs.glob("*/*.md")} - {docs / "README.md"}
    return sorted(page.relative_to(docs).as_posix() for page in pages if page.resolve() not in listed)


def broken_links(page: Path) -> list[str]:
    prose = without_code(page)
    links = re.findall(r"\]\(([^)\s]+)[^)]*\)", prose) + re.findall(r"(?m)^\[[^]]+\]: +(\S+)", prose)
    return [link for link in links if not re.match(r"[a-z]+:", link) and not resolves(page, link)]


def resolves(page: Path, link: str) -> bool:
    path, _, anchor = unquote(link).partition("#")
    target = page.parent / path if path else page
    return target.exists() and (not anchor or target.suffix != ".md" or anchor in anchors(target))


def anchors(page: Path) -> set[str]:
    """Returns a page's heading anchors and its explicit `<a id="…"></a>` anchors."""
    return heading_anchors(page) | set(re.findall(r'<a id="([^"]+)"></a>', without_code(page)))


def without_code(page: Path) -> str:
    return re.sub(r"`[^`\n]*`", "", re.sub(FENCED, "", page.read_text()))


def heading_anchors(page: Path) -> set[str]:
    """Derives anchors from headings as GitHub does: the second `Data` is `data-1`."""
    headings = re.findall(r"(?m)^#+ +(.*)", re.sub(FENCED, "", page.read_text()))
    texts = (re.sub(r"\]\([^)]*\)", "", heading).strip().lower() for heading in headings)
    counts = Counter(re.sub(r"[^\w -]", "", text).replace(" ", "-") for text in texts)
    return {f"{name}-{at}" if at else name for name, count in counts.items() for at in range(count)}
