"""Hosts of a test's own: network namespaces on a switch, whose links can be cut one way or both. Needs root.

Nothing of it touches the machine's own network: the switch has a namespace too. A link is cut where it begins: its host is told a wrong
hardware address of the other, so that what it sends arrives nowhere and nobody hears of it, as with a broken network (and without
the kernel's modules for filters, which not every machine has).
"""

import os

from . import cache, capabilities

PREFIX = "10.77.0"
NOWHERE = "02:00:00:00:ff:ff"
# The host of the clients. Others have the ids of their nodes.
CLIENTS = 100


def missing():
    """Why there can be no hosts here, or None."""
    return capabilities.why_no_virtual_network() or capabilities.why_no_mounts()


class Network:
    """Hosts 1 to `count`, and that of the clients. Use as a context manager."""

    def __init__(self, count):
        self.hosts = [*range(1, count + 1), CLIENTS]
        self.tag = f"ottla-{os.getpid()}"
        self.switch = f"{self.tag}-switch"

    def __enter__(self):
        try:
            self.ip("netns", "add", self.switch)
            self.on(self.switch, "link", "add", "switch", "type", "bridge")
            self.on(self.switch, "link", "set", "switch", "up")
            for host in self.hosts:
                self.ip("netns", "add", self.name(host))
                self.on(self.switch, "link", "add", f"to-{host}", "type", "veth", "peer", "name", "eth0", "address", self.hardware(host),
                        "netns", self.name(host))
                self.on(self.switch, "link", "set", f"to-{host}", "master", "switch", "up")
                self.on(self.name(host), "addr", "add", f"{self.address(host)}/24", "dev", "eth0")
                for device in ("lo", "eth0"):
                    self.on(self.name(host), "link", "set", device, "up")
            self.mend()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        """With a namespace everything in it goes."""
        there = {line.split()[0] for line in self.ip("netns", "list").splitlines()}
        for name in [self.switch, *map(self.name, self.hosts)]:
            if name in there:
                self.ip("netns", "del", name)

    def cut(self, sender, receiver):
        """What `sender` sends to `receiver` is lost."""
        self.neighbour(sender, receiver, NOWHERE)

    def isolate(self, host, others):
        """Both ways."""
        for other in others:
            if other != host:
                self.cut(host, other)
                self.cut(other, host)

    def mend(self):
        """Everybody reaches everybody."""
        for host in self.hosts:
            for other in self.hosts:
                if host != other:
                    self.neighbour(host, other, self.hardware(other))

    def command(self, host):
        """The words before a command that run it on a host: as the process that is started, not as its child."""
        return ["ip", "netns", "exec", self.name(host)]

    @staticmethod
    def address(host):
        return f"{PREFIX}.{host}"

    @staticmethod
    def hardware(host):
        return f"02:00:00:00:00:{host:02x}"

    def name(self, host):
        return f"{self.tag}-{host}"

    def neighbour(self, host, other, hardware):
        self.on(self.name(host), "neigh", "replace", self.address(other), "lladdr", hardware, "nud", "permanent", "dev", "eth0")

    def on(self, name, *args):
        return self.ip("-n", name, *args)

    @staticmethod
    def ip(*args):
        return cache.command(["ip", *args])
