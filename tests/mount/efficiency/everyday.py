"""Everyday changes of names that no common tool makes on its own.

everyday.py fill DIR FIRST N     create N empty files, named by a hash of their number
everyday.py deliver MAILDIR N    write N messages to tmp/, link them into new/, unlink them
everyday.py move FROM TO         rename all files of one directory into another
everyday.py consume FROM TO HOW  move (by rename or link) and read each message, the last one first
"""
import hashlib
import os
import sys


def fill(directory, first, n):
    for i in range(int(first), int(first) + int(n)):
        name = hashlib.sha1(str(i).encode()).hexdigest()[:16]
        os.close(os.open(f"{directory}/{name}", os.O_WRONLY | os.O_CREAT | os.O_EXCL))


def churn(directory, n):
    """Remove or rename names all over a directory of fill(), and create them again."""
    for i in range(0, int(n), int(n) // 60):
        path = f"{directory}/{hashlib.sha1(str(i).encode()).hexdigest()[:16]}"
        if i % 5 == 4:
            os.rename(path, path + ".old")
        else:
            os.unlink(path)
        assert not os.path.exists(path), path
        os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL))


def add_dated(directory, n):
    for i in range(int(n)):
        os.close(os.open(f"{directory}/2026-01-01.{i:04}", os.O_WRONLY | os.O_CREAT | os.O_EXCL))


def deliver(maildir, n):
    for i in range(int(n)):
        with open(f"{maildir}/tmp/{i}", "x", encoding="ascii") as file:
            file.write(f"Subject: {i}\n\n" + "text\n" * 200)
        os.link(f"{maildir}/tmp/{i}", f"{maildir}/new/{i}")
        os.unlink(f"{maildir}/tmp/{i}")


def move(source, target):
    for name in os.listdir(source):
        os.rename(f"{source}/{name}", f"{target}/{name}")


def consume(source, target, how):
    for name in reversed(os.listdir(source)):
        getattr(os, how)(f"{source}/{name}", f"{target}/{name}")
        if how == "link":
            os.unlink(f"{source}/{name}")
        with open(f"{target}/{name}", encoding="ascii") as file:
            assert file.readline() == f"Subject: {name}\n"


ACTIONS = {action.__name__: action for action in (fill, churn, add_dated, deliver, move, consume)}
ACTIONS[sys.argv[1]](*sys.argv[2:])
