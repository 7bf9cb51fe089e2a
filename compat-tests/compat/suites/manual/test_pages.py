"""The links and the indexes of the manual."""

from compat import cache
from compat.runner import Case

from .links import broken_links, unlisted_pages

# Developer pages and reference tables are excluded from the word counts.
NOT_COUNTED = ("docs/dev/", "docs/reference/")


def test_links_resolve(case: Case) -> None:
    words = {}
    for page in [cache.ROOT / "README.md", *sorted((cache.ROOT / "docs").rglob("*.md"))]:
        name, broken = page.relative_to(cache.ROOT).as_posix(), broken_links(page)
        case.check(name, not broken, f"these lead nowhere: {', '.join(broken)}")
        if not name.startswith(NOT_COUNTED):
            words[name] = len(page.read_text().split())
    for name, count in [*words.items(), ("words for users", sum(words.values()))]:
        print(f"{count:7,} {name}")


def test_every_page_is_in_an_index(_: Case) -> None:
    unlisted = unlisted_pages(cache.ROOT / "docs")
    assert not unlisted, f"add these to docs/README.md: {', '.join(unlisted)}"
