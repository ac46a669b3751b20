"""Everyday changes of names that no common tool makes on its own.

everyday.py fill DIR FIRST N     create N empty files, named by a hash of their number
everyday.py deliver MAILDIR N    write N messages to tmp/, link them into new/, unlink them
everyday.py move FROM TO         rename all files of one directory into another
"""
import hashlib
import os
import sys


def fill(directory, first, n):
    for i in range(int(first), int(first) + int(n)):
        name = hashlib.sha1(str(i).encode()).hexdigest()[:16]
        os.close(os.open(f"{directory}/{name}", os.O_WRONLY | os.O_CREAT | os.O_EXCL))


def deliver(maildir, n):
    for i in range(int(n)):
        with open(f"{maildir}/tmp/{i}", "x", encoding="ascii") as file:
            file.write(f"Subject: {i}\n\n" + "text\n" * 200)
        os.link(f"{maildir}/tmp/{i}", f"{maildir}/new/{i}")
        os.unlink(f"{maildir}/tmp/{i}")


def move(source, target):
    for name in os.listdir(source):
        os.rename(f"{source}/{name}", f"{target}/{name}")


{"fill": fill, "deliver": deliver, "move": move}[sys.argv[1]](*sys.argv[2:])
