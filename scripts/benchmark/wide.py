"""Wide codes beside the default policy, all on twelve nodes."""
from pathlib import Path

from benchmark.systems import Gabion

# The policy and the metadata replicas of each column. With 8+4, --nines 11 chooses five replicas,
# and --policy nine.
WIDE_LAYOUTS = {"4+2": ("ec:4+2", 5), "8+4": ("ec:8+4", 5), "8+4, nine replicas": ("ec:8+4", 9)}


class TwelveNodes(Gabion):
    """Its name is a key of WIDE_LAYOUTS."""

    def start(self) -> None:
        policy, n_replicas = WIDE_LAYOUTS[self.name]
        self.cluster("init", "--nodes", 12, "--set", f"replicas={n_replicas}")
        conf = Path(self.directory, "cluster/cluster.conf")
        conf.write_text(conf.read_text().replace("ec:4+2", policy))
        super().start()
