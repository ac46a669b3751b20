"""The coding and the metadata replicas of the cluster under test."""
from dataclasses import dataclass


@dataclass(frozen=True)
class Layout:
    k: int
    m: int
    n_replicas: int

    @property
    def n_servers(self) -> int:
        """One more than a stripe needs."""
        return self.k + self.m + 1

    @property
    def n_losable(self) -> int:
        """How many servers both the data and the metadata can do without."""
        return min(self.m, self.n_replicas // 2)
