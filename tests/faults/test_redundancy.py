"""Which claims the auditor of redundancy refutes."""
import unittest

from .inspect_disk import Replica, Stripe
from .redundancy import Holdings, Reading, refute

NODES = "abcdefg"
STRIPE = Stripe(1, 1, 0)


def reading(holders: str) -> Reading:
    """A shard on the first five nodes, and a 4+2 stripe with block i on `holders[i]`."""
    return {node: Holdings({"shard-0": Replica(1, {STRIPE: 4})} if node in NODES[:5] else {},
                           {(STRIPE, i) for i, holder in enumerate(holders) if holder == node})
            for node in NODES}


def tolerance(before: Reading, after: Reading | None = None, down: str = "") -> int:
    running = set(NODES) - set(down)
    return next(n for n in range(len(NODES)) if refute(n, running, before, after or before)) - 1


class RefuteTest(unittest.TestCase):
    def test_each_missing_block_costs_a_node(self) -> None:
        self.assertEqual([tolerance(reading(NODES[:n])) for n in (6, 5, 4, 0)], [2, 1, 0, -1])

    def test_blocks_on_one_node_fail_together(self) -> None:
        self.assertEqual(tolerance(reading("aabcde")), 1)

    def test_a_copy_does_not_replace_another_block(self) -> None:
        disks = reading("abcde")
        disks["f"].blocks.add((STRIPE, 0))
        self.assertEqual(tolerance(disks), 1)

    def test_a_node_that_is_down_costs_its_blocks_and_replicas(self) -> None:
        self.assertEqual(tolerance(reading("abcdef"), down="g"), 2)
        self.assertEqual(tolerance(reading("abcdef"), down="f"), 1)
        self.assertEqual(tolerance(reading("bcdefg"), down="a"), 1)

    def test_a_block_counts_if_either_reading_has_it(self) -> None:
        self.assertEqual(tolerance(reading("abcde-"), reading("-bcdef")), 2)

    def test_a_deleted_object_needs_no_blocks(self) -> None:
        after = reading("")
        after["c"].replicas["shard-0"] = Replica(2, {})
        self.assertEqual(tolerance(reading(""), after), 2)

    def test_an_unreadable_disk_stands_for_one_block(self) -> None:
        disks = reading("abcde")
        del disks["a"]
        self.assertEqual(tolerance(disks), 1)
