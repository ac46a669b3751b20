"""The checks of s3_history.py accept correct histories and reject incorrect ones."""
import hashlib
import unittest

from faults import s3_history
from faults.s3_history import ABSENT, ANY, DONE, REFUSED, UNKNOWN, Operation, Violation


def read(begin, end, value):
    return Operation("read", begin, end, value)


def write(begin, end, value, condition=ANY, outcome=DONE):
    return Operation("write", begin, end, value, condition, outcome)


CORRECT = {
    "in sequence": [read(0, 1, ABSENT), write(2, 3, 7), read(4, 5, 7), write(6, 7, ABSENT),
                    read(8, 9, ABSENT)],
    "overlapping writes": [write(0, 9, 7), write(1, 2, 8), read(3, 4, 8), read(10, 11, 7)],
    "a read during a write": [write(0, 9, 7), read(1, 2, ABSENT), read(3, 4, 7)],
    "an unknown write that never applies": [write(0, 1, 7, ANY, UNKNOWN), read(2, 3, ABSENT)],
    "an unknown write that applies late": [write(0, 1, 7, ANY, UNKNOWN), write(2, 3, 8),
                                           read(4, 5, 7)],
    "conditions": [write(0, 1, 7, ABSENT), write(2, 3, 8, ABSENT, REFUSED), write(4, 5, 9, 7),
                   write(6, 7, 10, 7, REFUSED), read(8, 9, 9)],
}

INCORRECT = {
    "a lost write": [write(0, 1, 7), read(2, 3, ABSENT)],
    "a stale read": [write(0, 1, 7), write(2, 3, 8), read(4, 5, 7)],
    "a read from the future": [read(0, 1, 7), write(2, 3, 7)],
    "a value that was never written": [write(0, 1, 7), read(2, 3, 6)],
    "a read that goes back": [write(0, 9, 7), read(1, 2, 7), read(3, 4, ABSENT)],
    "a deleted object that returns": [write(0, 1, 7), write(2, 3, ABSENT), read(4, 5, 7)],
    "a gap during a replacement": [write(0, 1, 7), write(2, 5, 8), read(3, 4, ABSENT)],
    "a write that applies twice": [write(0, 1, 7, ANY, UNKNOWN), read(2, 3, 7), write(4, 5, 8),
                                   read(6, 7, 7)],
    "two creators": [write(0, 5, 7, ABSENT), write(1, 4, 8, ABSENT)],
    "two successors": [write(0, 1, 7), write(2, 5, 8, 7), write(3, 4, 9, 7)],
    "a refusal without cause": [write(0, 1, 7, ABSENT, REFUSED)],
    "a refused write that applies": [write(0, 1, 7), write(2, 3, 8, 6, REFUSED), read(4, 5, 8)],
    "an unknown write that ignores its condition": [write(0, 1, 7), write(2, 3, 8, ABSENT, UNKNOWN),
                                                    read(4, 5, 8)],
}


def race(outcomes, final):
    """32 writers of the values 1 to 32, which are refused unless `outcomes` has them."""
    return [write(0, 1, value, ABSENT, outcomes.get(value, REFUSED))
            for value in range(1, 33)] + [read(2, 3, final)]


class Checks(unittest.TestCase):
    def test_correct_histories_pass(self):
        for name, history in CORRECT.items():
            with self.subTest(name):
                s3_history.check_linearizable(history)

    def test_incorrect_histories_fail(self):
        for name, history in INCORRECT.items():
            with self.subTest(name), self.assertRaises(Violation):
                s3_history.check_linearizable(history)

    def test_a_race_has_exactly_one_winner(self):
        unknown = dict.fromkeys(range(1, 33), UNKNOWN)
        s3_history.check_race(race({5: DONE}, 5))
        s3_history.check_race(race(unknown, 5))
        for outcomes, final in (({5: DONE, 6: DONE}, 6), ({5: DONE, 6: UNKNOWN}, 6), ({}, 5),
                                ({}, ABSENT), (unknown, ABSENT)):
            with self.subTest(outcomes=outcomes, final=final), self.assertRaises(Violation):
                s3_history.check_race(race(outcomes, final))

    def test_only_a_complete_write_is_identified(self):
        data = s3_history.content(1000)
        self.assertEqual(s3_history.identify(data), 1000)
        mixed = data[:500] + s3_history.content(1001)[500:1000]
        for bad in (b"", data[:999], data[:500] + bytes(500), mixed):
            with self.assertRaises(Violation):
                s3_history.identify(bad)

    def test_an_etag_belongs_to_its_object(self):
        etag = f'"{hashlib.md5(s3_history.content(1000)).hexdigest()}"'
        s3_history.check_etag(1000, etag)
        with self.assertRaises(Violation):
            s3_history.check_etag(1001, etag)
