"""The hosts of tests/mount/hosts.sh: their network links and their clocks."""
from collections import Counter
from collections.abc import Iterable
from pathlib import Path

from .clock import Clock
from .process import Word, run

UNKNOWN_MAC = "02:00:00:00:ff:ff"


class Host:
    """A network namespace with the address 10.77.0.`number`, and a wall clock of its own."""

    def __init__(self, number: int, namespace_prefix: str, build: Path, work: Path) -> None:
        self.number = number
        self.address = f"10.77.0.{number}"
        self._enter = ("nsenter", f"--net={namespace_prefix}{number}")
        self.clock = Clock(build, work / f"clock{number}")
        self._batch = work / f"links{number}"
        self._cuts: Counter[Host] = Counter()
        # Runs a command on this host.
        self.prefix: tuple[Word, ...] = (*self._enter, *self.clock.prefix)

    async def cut(self, peers: Iterable["Host"]) -> None:
        """Silently drop what this host sends to `peers`. Cuts of the same link nest."""
        self._cuts.update(peers)
        await self._apply()

    async def restore(self, peers: Iterable["Host"]) -> None:
        self._cuts.subtract(peers)
        await self._apply()

    async def drop(self, name: str, senders: Iterable["Host"], match: str) -> None:
        """Drop the packets from `senders` that match this expression of nftables."""
        addresses = ", ".join(sender.address for sender in senders)
        await run(*self._enter, "nft", f"add table ip {name}; "
                  f"add chain ip {name} in {{ type filter hook input priority 0; }}; "
                  f"add rule ip {name} in ip saddr {{ {addresses} }} {match} drop")

    async def stop_dropping(self, name: str) -> None:
        await run(*self._enter, "nft", f"delete table ip {name}")

    async def _apply(self) -> None:
        self._batch.write_text("".join(
            f"neigh replace {peer.address} nud permanent dev eth0 lladdr "
            f"{UNKNOWN_MAC if n_cuts else f'02:00:00:00:00:{peer.number:02x}'}\n"
            for peer, n_cuts in self._cuts.items()))
        await run(*self._enter, "ip", "-batch", self._batch)
