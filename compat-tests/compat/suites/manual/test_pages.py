"""The links and the indexes of the manual."""

from pathlib import Path

from compat import cache
from compat.runner import Case

from .links import broken_links, unlisted_pages

DOCS = cache.ROOT / "docs"


def manual_pages() -> list[Path]:
    return [cache.ROOT / "README.md", *sorted(DOCS.rglob("*.md"))]


def test_links_resolve(case: Case) -> None:
    for page in [*manual_pages(), *sorted((cache.ROOT / ".github").glob("*.md"))]:
        broken = broken_links(page)
        case.check(page.relative_to(cache.ROOT).as_posix(), not broken, f"these lead nowhere: {', '.join(broken)}")


def test_every_page_is_in_an_index(_: Case) -> None:
    unlisted = unlisted_pages(DOCS)
    assert not unlisted, f"add these to docs/README.md: {', '.join(unlisted)}"
