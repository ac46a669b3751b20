"""The checker of the combined faults accepts what is permitted and rejects what is not."""
import itertools
import unittest

from .checker import check
from .content import GARBAGE, PAGE, UNREADABLE, ZEROS, Run, decode, encode
from .history import MOUNTS, Crash, Op
from .markers import parts_of
from .progress import SYNCED_OPS, stalled
from .tools import TOOLS
from .workload import SYNCING_WORKLOADS


class HistoryTest(unittest.TestCase):
    """Builds a history of one file in which operations follow each other, unless they overlap."""

    file = ""

    def setUp(self) -> None:
        self.ops: list[Op] = []
        self.crashes: list[Crash] = []
        self.call_ends: list[int] = []
        self._clock = itertools.count(1)

    def add(self, kind: str, length: int, offset: int = 0, ok: bool = True, synced: bool = True,
            mount: str = "mount1") -> Op:
        op = Op(len(self.ops) + 1, kind, self.file, mount, next(self._clock), next(self._clock),
                ok, synced, offset, length)
        self.ops.append(op)
        return op

    def crash(self, mount: str, is_expiry: bool = False) -> None:
        self.crashes.append(Crash(next(self._clock), next(self._clock), mount, is_expiry))

    def problems(self, runs: tuple[Run | Op, ...], during: Op | None) -> list[str]:
        start = during.start if during else next(self._clock)
        read = Op(0, "read", self.file, "mount2", start, next(self._clock), ok=True,
                  runs=[Run(r.id, 0, r.length) if isinstance(r, Op) else r for r in runs],
                  call_ends=self.call_ends)
        return check([*self.ops, read], self.crashes)

    def accepts(self, *runs: Run | Op, during: Op | None = None) -> None:
        self.assertEqual(self.problems(runs, during), [])

    def rejects(self, word: str, *runs: Run | Op, during: Op | None = None) -> None:
        self.assertIn(word, "\n".join(self.problems(runs, during)))


class Content(unittest.TestCase):
    def test_decoding_identifies_each_unit(self) -> None:
        data = encode(7, 3, PAGE)[PAGE:] + bytes(2 * PAGE) + encode(8, 1, PAGE)
        self.assertEqual(decode(data, PAGE), [Run(7, 1, 2), Run(ZEROS, 0, 2), Run(8, 0, 1)])

    def test_any_flipped_bit_is_garbage(self) -> None:
        for offset in range(PAGE):
            data = bytearray(encode(7, 1, PAGE))
            data[offset] ^= 1
            self.assertEqual(decode(bytes(data), PAGE), [Run(GARBAGE, 0, 1)])

    def test_a_partial_unit_is_garbage(self) -> None:
        self.assertEqual(decode(encode(7, 1, PAGE)[:-1], PAGE), [Run(GARBAGE, 0, 1)])


class Pages(HistoryTest):
    file = "pages/mount1/file"

    def test_synced_data_survives_every_crash(self) -> None:
        write = self.add("write", 2)
        self.crash("mount1")
        self.accepts(write)
        self.rejects("wrong size")
        self.rejects("lost", Run(ZEROS, 0, 2))
        self.rejects("lost", Run(write.id, 0, 1), Run(UNREADABLE, 0, 1))

    def test_altered_and_misplaced_pages_are_rejected(self) -> None:
        write = self.add("write", 2)
        self.rejects("altered", Run(write.id, 0, 1), Run(GARBAGE, 0, 1))
        self.rejects("page 0", Run(write.id, 1, 1), Run(write.id, 0, 1))

    def test_an_overwrite_is_seen_whole_once_it_has_ended(self) -> None:
        old, new = self.add("write", 2), self.add("write", 2, synced=False)
        self.rejects("stale", old)
        self.rejects("stale", Run(new.id, 0, 1), Run(old.id, 1, 1))
        self.accepts(Run(new.id, 0, 1), Run(old.id, 1, 1), during=new)

    def test_a_failed_write_is_indeterminate_until_it_is_overwritten(self) -> None:
        old, failed = self.add("write", 1), self.add("write", 2, ok=False)
        self.accepts(old)
        self.accepts(failed)
        self.add("write", 2)
        self.rejects("stale", failed)

    def test_a_crash_leaves_old_bytes_but_no_unreadable_ones(self) -> None:
        old, new = self.add("write", 1), self.add("write", 2, synced=False)
        self.accepts(new)
        self.rejects("stale", old)
        self.rejects("lost", Run(new.id, 0, 1), Run(UNREADABLE, 0, 1))
        self.crash("mount1")
        self.accepts(old)
        self.rejects("lost", Run(new.id, 0, 1), Run(UNREADABLE, 0, 1))

    def test_only_its_own_crash_loses_what_a_mount_has_closed(self) -> None:
        self.add("write", 1, synced=False)
        self.crash("mount2")
        self.rejects("wrong size")
        self.crash("mount1")
        self.accepts()
        self.rejects("lost", Run(UNREADABLE, 0, 1))

    def test_fsync_covers_earlier_writes(self) -> None:
        self.add("write", 1, synced=False)
        second = self.add("write", 1, offset=1)
        self.crash("mount1")
        self.rejects("lost", Run(ZEROS, 0, 1), second)

    def test_truncated_bytes_do_not_come_back(self) -> None:
        write = self.add("write", 2)
        self.add("truncate", 1)
        self.rejects("wrong size", Run(write.id, 0, 1), Run(ZEROS, 0, 1))
        self.add("truncate", 2)
        self.accepts(Run(write.id, 0, 1), Run(ZEROS, 0, 1))
        self.rejects("stale", write)

    def test_punched_bytes_do_not_come_back(self) -> None:
        write = self.add("write", 2)
        self.add("punch", 5, offset=1)
        self.accepts(Run(write.id, 0, 1), Run(ZEROS, 0, 1))
        self.rejects("stale", write)
        self.rejects("wrong size", Run(write.id, 0, 1))

    def test_eintr_from_fsync_is_rejected(self) -> None:
        self.add("write", 1, ok=False).error = "fsync: EINTR"
        self.rejects("interrupted")


class Locks(HistoryTest):
    file = "locks/file"

    def test_overlapping_holders_cannot_both_succeed(self) -> None:
        first, second = self.add("write", 1), self.add("write", 1, mount="mount2")
        first.end = second.end
        self.rejects("two lock holders", second)
        first.ok = False
        self.accepts(second)

    def test_an_expired_holder_succeeds_only_if_the_next_has_read_its_change(self) -> None:
        first = self.add("write", 1)
        self.crash("mount1", is_expiry=True)
        read, second = self.add("read", 0, mount="mount2"), self.add("write", 1, mount="mount2")
        first.end = second.end
        self.rejects("two lock holders", second)
        read.runs = [Run(first.id, 0, 1)]
        self.accepts(second)
        self.rejects("page 0", first)

    def test_an_expired_holder_cannot_truncate_the_next_holders_data(self) -> None:
        expired, holder = self.add("truncate", 0, ok=False), self.add("write", 1, mount="mount2")
        expired.end = holder.end + 0.5
        self.rejects("wrong size")


class Appends(HistoryTest):
    file = "appends/log"

    def test_each_record_appears_once_whole_and_in_order(self) -> None:
        first, second = self.add("append", 2), self.add("append", 1)
        self.accepts(first, second)
        self.rejects("lost", second)
        self.rejects("duplicated", first, second, second)
        self.rejects("reordered", second, first)
        self.rejects("altered", first, second, Run(GARBAGE, 0, 1))
        self.rejects("zeros", first, Run(ZEROS, 0, 1), second)

    def test_concurrent_records_do_not_interleave(self) -> None:
        first, second = self.add("append", 2), self.add("append", 1)
        first.end = second.end
        self.accepts(second, first)
        self.accepts(second, Run(first.id, 0, 1), during=second)
        self.rejects("torn", Run(first.id, 0, 1), second, Run(first.id, 1, 1))
        self.rejects("torn", Run(first.id, 0, 1), second, during=second)

    def test_a_failed_append_happens_at_most_once(self) -> None:
        failed, second = self.add("append", 2, ok=False), self.add("append", 1)
        self.accepts(second)
        self.accepts(second, failed)
        self.rejects("duplicated", failed, second, failed)

    def test_a_record_replaces_a_failed_one_of_the_readers_mount_between_calls(self) -> None:
        failed, record = self.add("append", 2, ok=False, mount="mount2"), self.add("append", 5)
        rest = Run(record.id, 2, 3)
        self.rejects("torn", failed, rest, during=record)  # within one call
        self.call_ends = [2, 5]
        self.accepts(failed, rest, during=record)
        self.rejects("torn", failed, rest)  # the append had ended before the read
        self.rejects("torn", failed, Run(record.id, 3, 2), during=record)
        self.rejects("torn", Run(ZEROS, 0, 2), rest, during=record)
        record.mount = "mount2"
        self.rejects("torn", failed, rest, during=record)
        record.mount, failed.mount = "mount1", "mount3"
        self.rejects("torn", failed, rest, during=record)
        failed.mount, failed.ok = "mount2", True
        self.rejects("torn", failed, rest, during=record)

    def test_an_unsynced_record_is_not_lost_without_a_crash(self) -> None:
        synced = self.add("append", 2)
        self.add("append", 1, synced=False)
        self.rejects("lost", synced, Run(UNREADABLE, 0, 1))
        self.rejects("lost", synced)


class Renames(HistoryTest):
    file = "renames/shared/current"

    def test_the_name_has_the_latest_whole_file(self) -> None:
        old, new = self.add("rename", 2), self.add("rename", 2)
        self.accepts(new)
        self.accepts(old, during=new)
        self.rejects("stale", old)
        self.rejects("lost", during=new)
        self.rejects("torn", Run(new.id, 0, 1))

    def test_a_crash_may_undo_an_unsynced_rename_but_never_exposes_missing_data(self) -> None:
        old, _ = self.add("rename", 1), self.add("rename", 1, synced=False)
        self.crash("mount1")
        self.accepts(old)
        self.rejects("torn", Run(UNREADABLE, 0, 1))

    def test_the_source_is_gone(self) -> None:
        rename = self.add("rename", 1)
        self.add("read", 0).file = f"renames/mount1/source{rename.id}"
        self.rejects("still exists", rename)


class Tools(HistoryTest):
    file = "tools/mount1/tmp/1"

    def store_and_run(self, tool: str, ok: bool = True) -> Op:
        """Start a new history."""
        self.setUp()
        store = self.add("store", 2)
        self.add(tool, 0, ok=ok, synced=False)
        return store

    def test_only_rm_may_remove_durable_data(self) -> None:
        for tool, ok in itertools.product(set(TOOLS) - {"rm"}, (True, False)):
            store = self.store_and_run(tool, ok)
            self.accepts(store)
            self.rejects("lost")
            self.rejects("lost", Run(store.id, 0, 1), Run(ZEROS, 0, 1))
        self.store_and_run("rm", ok=False)
        self.accepts()

    def test_any_name_will_do(self) -> None:
        store = self.store_and_run("gzip")
        self.file += ".gz"
        self.accepts(store)

    def test_data_that_was_never_durable_may_be_missing(self) -> None:
        self.add("store", 1, ok=False)
        self.accepts()

    def test_a_removal_does_not_cover_later_data(self) -> None:
        old = self.store_and_run("rm")
        new = self.add("store", 1, mount="mount2")
        self.accepts(new)
        self.accepts(old, new)
        self.rejects("lost")

    def test_a_crash_excuses_only_the_unsynced_copies_that_it_can_reach(self) -> None:
        for crash, excused in ((("mount1", False), {"mv_in", "rsync"}), (("mount1", True), set()),
                               (("mount2", False), set())):
            for tool in set(TOOLS) - {"rm"}:
                self.store_and_run(tool)
                self.crash(*crash)
                self.assertEqual(not self.problems((), None), tool in excused, (tool, crash))

    def test_a_crash_before_the_copy_or_after_its_sync_excuses_nothing(self) -> None:
        self.add("store", 1)
        self.crash("mount1")
        self.add("rsync", 0, synced=False)
        sync = self.add("sync", 0)
        self.crash("mount1")
        self.rejects("lost")
        sync.ok = False
        self.accepts()


class Guarded(HistoryTest):
    file = "guarded/mount1/file"

    def test_the_next_holder_sees_a_write_unless_its_unlock_or_close_fails(self) -> None:
        write = self.add("write", 1, synced=False)
        self.accepts(write)
        self.rejects("wrong size")
        write.ok = False
        self.accepts()

    def test_a_write_survives_its_mount_once_the_lock_has_passed_on(self) -> None:
        write = self.add("write", 1, synced=False)
        read = self.add("read", 0, mount="mount3")
        read.runs = [Run(write.id, 0, 1)]
        self.crash("mount1")
        self.rejects("wrong size")
        read.mount = "mount1"
        self.accepts()


class Markers(HistoryTest):
    marker = "markers/mount1/7"
    file = parts_of(marker)[-1]

    def see_marker(self) -> None:
        self.add("read", 0, mount="mount3").file = self.marker

    def test_a_part_may_be_lost_only_together_with_its_marker(self) -> None:
        write = self.add("write", 2, synced=False)
        self.crash("mount1")
        self.accepts()
        self.see_marker()
        self.accepts(write)
        self.accepts(during=write)
        self.rejects("incomplete")
        self.rejects("incomplete", Run(write.id, 0, 1))
        self.rejects("incomplete", Run(UNREADABLE, 0, 2))
        self.rejects("incomplete", Run(ZEROS, 0, 2))


class Database(HistoryTest):
    file = "sqlite/1.db"

    def test_a_commit_survives_every_crash(self) -> None:
        row = self.add("insert", 2)
        self.crash("mount1")
        self.crash("mount1", is_expiry=True)
        self.accepts(row)
        self.accepts(during=row)
        self.rejects("lost")
        self.rejects("twice", row, row)
        for run in (Run(row.id, 0, 1), Run(GARBAGE, 0, 1), Run(UNREADABLE, 0, 1)):
            self.rejects("damaged", run)

    def test_the_row_of_a_failed_commit_stays_once_it_has_been_read(self) -> None:
        row = self.add("insert", 1, ok=False)
        self.accepts()
        self.add("read", 0).runs = [Run(row.id, 0, 1)]
        self.accepts(row)
        self.rejects("lost")

    def test_no_interrupted_transaction_excuses_a_loss(self) -> None:
        self.add("insert", 1)
        failed = self.add("insert", 1, ok=False)
        for is_expiry in (False, True):
            self.crashes.append(Crash(failed.start, failed.end, "mount1", is_expiry))
        self.rejects("lost")


class Progress(unittest.TestCase):
    def test_every_program_must_sync_changes_that_began_during_the_fault(self) -> None:
        ops = [Op(0, "write", f"{workload}/file", mount, start=2, ok=True, synced=True)
               for mount in MOUNTS for workload in SYNCING_WORKLOADS for _ in range(SYNCED_OPS)]
        self.assertEqual(stalled(ops, since=1), [])
        ops[0].start, ops[SYNCED_OPS].ok, ops[-1].synced = 0, False, False
        self.assertEqual(stalled(ops, since=1),
                         ["pages on mount1", "appends on mount1", "locks on mount3"])
