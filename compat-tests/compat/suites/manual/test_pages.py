"""The links, the indexes and the length of the manual."""

from collections import Counter
from pathlib import Path

from compat import cache
from compat.runner import Case

from .links import broken_links, unlisted_pages

DOCS = cache.ROOT / "docs"
WORDS_MAX = 60_000
# These folders are counted, but not against WORDS_MAX.
APART = ("examples", "dev")


def manual_pages() -> list[Path]:
    return [cache.ROOT / "README.md", *sorted(DOCS.rglob("*.md"))]


def folder_of(page: Path) -> str:
    """Returns the folder below docs/. The index counts with README."""
    parts = page.relative_to(cache.ROOT).parts
    return parts[1] if len(parts) > 2 else "README"


def test_links_resolve(case: Case) -> None:
    for page in [*manual_pages(), *sorted((cache.ROOT / ".github").glob("*.md"))]:
        broken = broken_links(page)
        case.check(page.relative_to(cache.ROOT).as_posix(), not broken, f"these lead nowhere: {', '.join(broken)}")


def test_every_page_is_in_an_index(_: Case) -> None:
    unlisted = unlisted_pages(DOCS)
    assert not unlisted, f"add these to docs/README.md: {', '.join(unlisted)}"


def test_the_manual_stays_short(_: Case) -> None:
    words: Counter[str] = Counter()
    for page in manual_pages():
        words[folder_of(page)] += len(page.read_text().split())
    apart = {folder: words.pop(folder, 0) for folder in APART}
    for name, count in [*words.items(), ("words for users", words.total()), *apart.items()]:
        print(f"{count:7,} {name}")
    assert words.total() <= WORDS_MAX, (
        f"the users' pages have {words.total():,} words, above the limit of {WORDS_MAX:,}. Replace a repeated fact "
        "with a link, or move internals to docs/dev or beside their code. Do not compress sentences."
    )
