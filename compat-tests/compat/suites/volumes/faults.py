"""The ways to lose a volume.

A fault creates the volume before the node is formatted. It loses the volume under the running node, and restores it
after the node has stopped. In between, the volume's path may lead to a wrong place, which the fault watches.
"""

import os
import re
import shutil
from pathlib import Path

from compat import capabilities
from compat.runner import CannotRun

from .stage import Stage, run

META = "meta.properties"
# Maps each file and directory to values that change when it is written.
Listing = dict[str, tuple[int, ...]]


class Fault:
    # Whether the path stops naming the directory, as opposed to the directory rejecting writes.
    has_wrong_place = True

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.path = stage.folder("volume")

    def prepare(self) -> None:
        """Does the slow work ahead of `lose`."""

    def lose(self) -> None:
        raise NotImplementedError

    def restore(self) -> list[str]:
        """Puts the volume back, and returns what was created, changed or removed in the wrong place."""
        raise NotImplementedError


class Unmounted(Fault):
    """The empty mount point remains. Only a lazy unmount is possible while files are open."""

    def __init__(self, stage: Stage) -> None:
        super().__init__(stage)
        self.disk = stage.disk("disk")
        run("mount", "--bind", self.disk, self.path)

    def lose(self) -> None:
        run("umount", "--lazy", self.path)

    def restore(self) -> list[str]:
        written = list(listing(self.path))
        run("mount", "--bind", self.disk, self.path)
        return written


class MountedOver(Fault):
    """An empty file system hides the directory."""

    def lose(self) -> None:
        run("mount", "-t", "tmpfs", "ottla-compat", self.path)

    def restore(self) -> list[str]:
        written = list(listing(self.path))
        run("umount", "--lazy", self.path)
        return written


class Renamed(Fault):
    """The path leads nowhere, unless the node creates it again."""

    def lose(self) -> None:
        self.path.rename(self.stage.home / "renamed")

    def restore(self) -> list[str]:
        written = []
        if self.path.exists():
            written = [".", *listing(self.path)]
            shutil.rmtree(self.path)
        (self.stage.home / "renamed").rename(self.path)
        return written


class Emptied(Fault):
    """The directory keeps its device and inode, but its contents are moved away."""

    def lose(self) -> None:
        self.away = self.stage.folder("away")
        # While meta.properties is there, the node may rightly write a checkpoint, which would count against it.
        (self.path / META).rename(self.away / META)
        for entry in self.path.iterdir():
            try:
                entry.rename(self.away / entry.name)
            except FileNotFoundError:
                # The node has renamed a temporary file since it was listed.
                final = entry.with_suffix("")
                if final.exists():
                    final.rename(self.away / final.name)

    def restore(self) -> list[str]:
        written = list(listing(self.path))
        for source, target in ((self.path, self.stage.folder("misplaced")), (self.away, self.path)):
            for entry in source.iterdir():
                entry.rename(target / entry.name)
        return written


class Swapped(Unmounted):
    """Another node's volume takes its place. It has replicas of the same partitions, so most paths still exist."""

    def prepare(self) -> None:
        self.other = self.stage.disk("other-disk")
        shutil.copytree(self.path, self.other, ignore=shutil.ignore_patterns("*.tmp"), dirs_exist_ok=True)
        meta = (self.other / META).read_text()
        for key, value in (("node.id", "9"), ("directory.id", "YW5vdGhlci12b2x1bWUtOQ")):
            meta, count = re.subn(rf"(?m)^{key}=.*", f"{key}={value}", meta)
            assert count == 1, f"{META} has no {key}"
        (self.other / META).write_text(meta)
        self.before = listing(self.other)

    def lose(self) -> None:
        super().lose()
        run("mount", "--bind", self.other, self.path)

    def restore(self) -> list[str]:
        changed = {name for name, _ in self.before.items() ^ listing(self.other).items()}
        run("umount", "--lazy", self.path)
        return [*sorted(changed), *super().restore()]


class Unwritable(Fault):
    """As in Kafka's log_dir_failure_test. Files that are already open can still be written."""

    has_wrong_place = False

    def lose(self) -> None:
        change_tree(self.path, "chmod", "a-w")

    def restore(self) -> list[str]:
        change_tree(self.path, "chmod", "u+w")
        return []


class ReadOnly(Fault):
    """ext4 turns read-only, as after a disk error. `remount,ro` is rejected while files are open for writing."""

    has_wrong_place = False

    def __init__(self, stage: Stage) -> None:
        super().__init__(stage)
        self.image = stage.home / "ext4.img"
        with self.image.open("wb") as file:
            file.truncate(128 << 20)
        self.mount = ["mount", "-o", "loop,errors=remount-ro", str(self.image), str(self.path)]
        if error := capabilities.error_of("mkfs.ext4", "-q", str(self.image)) or capabilities.error_of(*self.mount):
            raise CannotRun(f"Cannot mount ext4 on a loop device ({error}). {capabilities.AS_ROOT}, with e2fsprogs.")
        # Kafka rejects a log directory that contains lost+found.
        (self.path / "lost+found").rmdir()

    def lose(self) -> None:
        # The abort discards what is not on the disk, as a power failure does, and a sole replica does not survive that.
        run("sync", "--file-system", self.path)
        run("mount", "-o", "remount,abort", self.path)

    def restore(self) -> list[str]:
        run("umount", self.path)
        run(*self.mount)
        return []


FAULTS: dict[str, type[Fault]] = {
    "unmounted": Unmounted,
    "mounted-over": MountedOver,
    "renamed": Renamed,
    "emptied": Emptied,
    "swapped": Swapped,
    "unwritable": Unwritable,
    "read-only": ReadOnly,
}


def listing(directory: Path) -> Listing:
    statuses = {str(path.relative_to(directory)): os.lstat(path) for path in sorted(directory.rglob("*"))}
    return {name: (status.st_ino, status.st_size, status.st_ctime_ns) for name, status in statuses.items()}


def change_tree(directory: Path, program: str, change: str) -> None:
    """Runs chmod or chgrp recursively. It is repeated if a temporary file of the node vanishes under it."""
    command = [program, "-R", change, str(directory)]
    if capabilities.error_of(*command):
        run(*command)
