"""Directories that are unusual but healthy. The node must not mistake any of them for a lost volume.

Each is the node's only directory, so it holds the metadata log too.
"""

import functools
import os
import re
import shutil
from collections.abc import Callable
from pathlib import Path

from compat import capabilities
from compat.runner import CannotRun, Case
from compat.waiting import Timeout

from .faults import META, change_tree
from .stage import OFFLINE_DIRECTORIES, OFFLINE_REPLICAS, TIMEOUT, Stage, has_exited, run, staged

KEPT, DELETED, LATER = "kept", "deleted", "later"
# An idle node examines its directories every 5 s. On a slow machine this may miss a false alarm, but never causes one.
IDLE = Timeout(6, 0.5)
FS_GROUP = 2000
# This warning at startup is about the setting, and not about the state of the directory.
RELATIVE_PATH_ADVICE = "which is used literally, relative to the working directory"


def exercise(
    case: Case,
    stage: Stage,
    log_dirs: str | Path,
    *,
    while_stopped: Callable[[], object] = lambda: None,
    while_running: Callable[[], object] = lambda: None,
) -> None:
    """Creates topics, rolls segments and deletes a topic, across two restarts."""
    node = stage.node

    def complaints() -> list[str]:
        about_storage = rf"(?i:director|offline|\bdir\b)|{META}|{re.escape(str(log_dirs))}"
        lines = node.lines(rf"\b(ERROR|FATAL)\b|panicked|\bWARN\b.*({about_storage})")
        return [line for line in lines if RELATIVE_PATH_ADVICE not in line]

    def stop() -> None:
        offline = [node.metric(OFFLINE_DIRECTORIES), node.metric(OFFLINE_REPLICAS)]
        assert offline == [0, 0], f"offline directories and replicas: {offline}"
        code, _ = node.stop()
        assert code == 0, f"the node stopped with exit code {code}"

    node.settings["log.dirs"] = str(log_dirs)
    node.write_properties(node.bootstrap, node.controller)
    stage.restart()
    stage.create(KEPT)
    stage.create(DELETED)
    stage.fill(KEPT, DELETED)
    stop()
    while_stopped()

    stage.restart()
    stage.fill(KEPT, DELETED)
    while_running()
    stage.create(LATER)
    stage.fill(KEPT, DELETED, LATER)
    directory = stage.home / log_dirs
    case.check("segments roll", len(list((directory / f"{LATER}-0").glob("*.log"))) > 1, "there is one segment")
    stage.delete(DELETED)
    TIMEOUT.until("the deleted topic's files are gone", lambda: not any(directory.glob(f"{DELETED}-*")))
    IDLE.eventually(lambda: has_exited(node) or complaints())
    stop()

    stage.restart()
    stage.fill(KEPT, LATER)
    lost = stage.count_lost(stage.acknowledged)
    case.check("no acknowledged record is lost", not lost, lost)
    stop()
    case.check("the log has no warning about storage, and no error", not complaints(), "\n".join(complaints()[:5]))


def formatted(stage: Stage, directory: Path) -> Path:
    stage.node.settings["log.dirs"] = str(directory)
    stage.node.prepare()
    return directory


def symbolic_link(case: Case, stage: Stage) -> None:
    link = stage.home / "link"
    link.symlink_to(stage.disk("disk"))
    exercise(case, stage, formatted(stage, link))


def relative_path(case: Case, stage: Stage) -> None:
    formatted(stage, stage.folder("volume"))
    stage.node.host = [*stage.node.host, "env", f"--chdir={stage.home}"]
    exercise(case, stage, "./volume")


def trailing_slash(case: Case, stage: Stage) -> None:
    exercise(case, stage, f"{formatted(stage, stage.folder('volume'))}/")


def bind_mount(case: Case, stage: Stage) -> None:
    volume = stage.folder("volume")
    run("mount", "--bind", stage.folder("source"), volume)
    exercise(case, stage, formatted(stage, volume))


def mount_overlay(stage: Stage, lower: Path) -> Path:
    """The layers are on different file systems, where an overlay's device and inode numbers are the least stable."""
    disk, merged = stage.disk("disk"), stage.folder("merged")
    options = f"lowerdir={lower},upperdir={stage.folder('disk/upper')},workdir={disk / 'work'},xino=off,userxattr"
    (disk / "work").mkdir()
    if error := capabilities.error_of("mount", "-t", "overlay", "-o", options, "ottla-compat", str(merged)):
        raise CannotRun(f"Cannot mount an overlay file system ({error}). Use Linux 6.6 or later.")
    return merged


def overlay(case: Case, stage: Stage) -> None:
    exercise(case, stage, formatted(stage, mount_overlay(stage, stage.disk("lower")) / "volume"))


def overlay_lower_layer(case: Case, stage: Stage) -> None:
    """As in a container image that was formatted when it was built. The first write copies the directory up."""
    lower = stage.disk("lower")
    formatted(stage, lower / "volume")
    exercise(case, stage, mount_overlay(stage, lower) / "volume")


def fuse(case: Case, stage: Stage) -> None:
    """Like NFS, bindfs caches attributes, and keeps a deleted file under a hidden name while it is open."""
    if not shutil.which("bindfs") or not os.access("/dev/fuse", os.R_OK | os.W_OK):
        raise CannotRun("Cannot mount a FUSE file system. Install bindfs, and allow access to /dev/fuse.")
    volume = stage.folder("volume")
    daemon = case.client(["bindfs", "-f", "--no-allow-other", stage.folder("source"), volume])
    TIMEOUT.until("bindfs is mounted", lambda: volume.is_mount() or daemon.process.poll() is not None)
    assert volume.is_mount(), f"bindfs ended with exit code {daemon.process.returncode}:{daemon.tail()}"
    exercise(case, stage, formatted(stage, volume))


def new_device_number(case: Case, stage: Stage) -> None:
    """A cloud volume that is attached again, or restored from a snapshot."""
    volume = stage.folder("volume")
    run("mount", "--bind", stage.disk("first"), volume)

    def move() -> None:
        device, second = volume.stat().st_dev, stage.disk("second")
        run("cp", "--archive", f"{volume}/.", second)
        run("umount", "--lazy", volume)
        run("mount", "--bind", second, volume)
        assert volume.stat().st_dev != device, "the device number is the same"

    exercise(case, stage, formatted(stage, volume), while_stopped=move)


def meta_properties_rewritten(case: Case, stage: Stage) -> None:
    """A configuration tool replaces the file with one that has the same content."""
    volume = formatted(stage, stage.folder("volume"))

    def rewrite() -> None:
        new = volume / f".{META}.new"
        new.write_bytes((volume / META).read_bytes())
        new.rename(volume / META)

    exercise(case, stage, volume, while_running=rewrite)


def fs_group(case: Case, stage: Stage) -> None:
    """Kubernetes gives every file to the pod's fsGroup when it mounts the volume, also for a second pod."""
    volume = formatted(stage, stage.folder("volume"))
    # A user namespace maps only the user's own group.
    has_all_groups = int(Path("/proc/self/gid_map").read_text().split()[2]) > FS_GROUP + 1

    def take_ownership(group: int) -> None:
        change_tree(volume, "chgrp", str(group if has_all_groups else os.getgid()))
        change_tree(volume, "chmod", "ug+rwX")
        run("find", volume, "-ignore_readdir_race", "-type", "d", "-exec", "chmod", "g+s", "{}", "+")

    exercise(
        case,
        stage,
        volume,
        while_stopped=lambda: take_ownership(FS_GROUP),
        while_running=lambda: take_ownership(FS_GROUP + 1),
    )


def linked_partition(case: Case, stage: Stage) -> None:
    """An operator has moved partitions to another disk, and left symbolic links."""
    volume, disk = formatted(stage, stage.folder("volume")), stage.disk("disk")

    def move() -> None:
        for name in (f"{KEPT}-0", f"{DELETED}-0"):
            shutil.move(volume / name, disk / name)
            (volume / name).symlink_to(disk / name)

    exercise(case, stage, volume, while_stopped=move)
    case.check("the partition stays on the other disk", (volume / f"{KEPT}-0").is_symlink(), "the link is gone")


def play(arrangement: Callable[[Case, Stage], None], case: Case) -> None:
    arrangement(case, case.enter(staged(case, 1)))


ARRANGEMENTS = (
    symbolic_link,
    relative_path,
    trailing_slash,
    bind_mount,
    overlay,
    overlay_lower_layer,
    fuse,
    new_device_number,
    meta_properties_rewritten,
    fs_group,
    linked_partition,
)
CASES = {f"healthy/{it.__name__.replace('_', '-')}": functools.partial(play, it) for it in ARRANGEMENTS}
