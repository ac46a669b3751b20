#!/usr/bin/env python3
"""scripts/durability against closed formulas, and against a cluster that is
simulated node by node, block by block, at rates at which it loses data often."""
import heapq
import itertools
import math
import os
import random
import runpy
import unittest
from types import SimpleNamespace

path = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../scripts/durability")
durability = SimpleNamespace(**runpy.run_path(path))


CASES = (  # nodes, k, m, data of a node, dead_after, replace, lists, failures
    (12, 4, 2, 12, 4, 0, 12, 100000),
    (12, 4, 1, 12, 4, 0, 12, 20000),
    (12, 4, 1, 1, 10, 0, 12, 20000),
    (6, 4, 2, 5, 0, 10, 12, 60000))


class Simulation:
    """Nodes fail and are replaced at once by empty ones; what they had is restored
    after `dead_after`, one block after the other, the most endangered list first. A
    list that has lost too much is counted and made whole."""

    def __init__(self, cluster, seed):
        self.cluster = cluster
        self.rng = random.Random(seed)
        self.lists = [self.rng.sample(range(cluster.nodes), cluster.n) for _ in range(cluster.lists)]
        self.lists_of = [[i for i, nodes in enumerate(self.lists) if node in nodes] for node in range(cluster.nodes)]
        self.lacking = [{} for _ in self.lists]  # node -> number of its loss
        self.waiting = []  # lost blocks: list, node, number of the loss
        self.events = []  # (time, order, function, arguments)
        self.order = itertools.count()
        self.is_restoring = False
        self.now = self.failures = self.list_losses = self.losses = self.bare = 0
        has_homes = cluster.nodes > cluster.n
        self.wait = cluster.dead_after if has_homes else cluster.replace
        block = cluster.data * cluster.nodes / (cluster.lists * cluster.n)
        self.block_time = block / cluster.speed / ((cluster.nodes - 1) / (cluster.k + 1) if has_homes else 1)

    def after(self, seconds, function, *args):
        heapq.heappush(self.events, (self.now + seconds, next(self.order), function, args))

    def fail(self):
        node = self.rng.randrange(self.cluster.nodes)
        lost = []
        self.failures += 1
        self.after(self.rng.expovariate(self.cluster.nodes * self.cluster.loss), self.fail)
        for i in self.lists_of[node]:
            if node not in self.lacking[i]:
                self.lacking[i][node] = next(self.order)
                lost.append((i, node, self.lacking[i][node]))
                self.bare += len(self.lacking[i]) == self.cluster.m
        too_much = [i for i, *_ in lost if len(self.lacking[i]) > self.cluster.m]
        self.losses += len(too_much) > 0
        self.list_losses += len(too_much)
        for i in too_much:
            self.lacking[i] = {}
        self.after(self.wait, self.declare_dead, lost)

    def declare_dead(self, lost):
        self.rng.shuffle(lost)
        self.waiting.extend(lost)
        self.restore_next()

    def restore_next(self):
        self.waiting = [entry for entry in self.waiting if self.lacking[entry[0]].get(entry[1]) == entry[2]]
        if self.waiting and not self.is_restoring:
            worst = max(range(len(self.waiting)), key=lambda i: len(self.lacking[self.waiting[i][0]]))
            self.is_restoring = True
            self.after(self.block_time, self.restored, *self.waiting.pop(worst))

    def restored(self, i, node, number):
        self.is_restoring = False
        if self.lacking[i].get(node) == number:
            del self.lacking[i][node]
        self.restore_next()

    def run(self, failures):
        self.after(0, self.fail)
        while self.failures < failures:
            self.now, _, function, args = heapq.heappop(self.events)
            function(*args)


class Durability(unittest.TestCase):
    def test_the_chain_of_two_copies_has_its_closed_form(self):
        for loss, repair in ((1, 1), (1e-9, 1e-4), (3, 1e-3)):
            want = (3 * loss + repair) / (2 * loss ** 2)
            self.assertAlmostEqual(durability.mean_time_to_end([2 * loss, loss], [0, repair]) / want, 1)

    def test_without_redundancy_the_first_loss_is_the_last(self):
        one = durability.Cluster(5, 1, 0, 1e-9, 1e12, 1e8, 600, 86400)
        for rate, want in zip(one.rates(), (1e-9, 5e-9)):
            self.assertAlmostEqual(rate / want, 1)

    def test_sets_are_those_of_the_lists(self):
        cluster = durability.Cluster(20, 4, 2, 1, 1, 1, 1, 1, lists=100)
        lists = Simulation(cluster, 1).lists
        seen = {s for nodes in lists for s in itertools.combinations(sorted(nodes), 3)}
        self.assertAlmostEqual(cluster.sets(3) / len(seen), 1, delta=0.03)
        self.assertEqual(durability.Cluster(6, 4, 2, 1, 1, 1, 1, 1).sets(3), math.comb(6, 3))

    def test_a_simulated_cluster_loses_as_much(self):
        # A node fails each 1000 units of time.
        for nodes, k, m, data, dead_after, replace, lists, failures in CASES:
            cluster = durability.Cluster(nodes, k, m, 1e-3, data, 1, dead_after, replace, lists=lists)
            simulation = Simulation(cluster, 1)
            simulation.run(failures)
            for name, seen, rate in (("bare", simulation.bare, cluster.rate(m) * lists),
                                     ("lists", simulation.list_losses, cluster.rate(m + 1) * lists),
                                     ("any", simulation.losses, cluster.rates()[1])):
                with self.subTest(nodes=nodes, m=m, data=data, what=name):
                    self.assertGreater(seen, 100)
                    self.assertAlmostEqual(seen / (rate * simulation.now), 1, delta=0.25)


if __name__ == "__main__":
    unittest.main()
