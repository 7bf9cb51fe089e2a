"""The owner's last step, with a stub of cargo, because the tests that write the archives take long to compile."""

from compat.support.clone import git

from .registries import launcher
from .user import User
from .workflow import failure


def test_keep_format(user: User) -> None:
    rehearsal, command = user.rehearsal, f"scripts/keep-format {user.release.tag}"
    launcher(user.home / "bin" / "cargo", 'sha256sum <"$OTTLA_RELEASED" >"$OTTLA_ARCHIVE" #')
    variables = f"PATH={user.home}/bin:$PATH OTTLA_DOWNLOAD_URL={user.env['OTTLA_DOWNLOAD_URL']}"
    number = len(list(rehearsal.clone.glob("tests/formats/format-*.tar.gz"))) + 1
    commit = git(rehearsal.clone, "rev-parse", "--short=8", "HEAD")
    rehearsal.as_owner(f"{variables} {command}")
    try:
        expected = user.run(f"sha256sum <{rehearsal.binary}").strip()
        for folder in ("tests/formats", "tests/formats/lookups"):
            assert git(rehearsal.clone, "show", f"HEAD:{folder}/format-{number}.tar.gz") == expected
        assert f'\nBASELINE = "{commit}"\n' in git(rehearsal.clone, "show", "HEAD:compat-tests/compat/upgrade.py")
        assert "already pinned" in failure(lambda: rehearsal.as_owner(f"{variables} {command}"))
    finally:
        git(rehearsal.clone, "reset", "--hard", user.release.tag)
