"""Everyday changes of files, for everyday_inodes.sh.

everyday_inodes.py fill TOP DIRS FILES [tag]   create a tree; `tag`: with an xattr on each file
everyday_inodes.py grow TOP                    append to each file
everyday_inodes.py hollow TOP                  shorten each file, and put zeros in its middle
everyday_inodes.py tag TOP                     set an xattr on each file
everyday_inodes.py retag TOP                   change it; some files get large or many xattrs
everyday_inodes.py default-acl DIR...          grant a group access to what is created below
everyday_inodes.py describe TOP                print the mode, owner and xattrs of each inode
"""
import os
import struct
import sys


def files(top):
    for directory, _, names in os.walk(top):
        yield from (f"{directory}/{name}" for name in names)


def fill(top, n_dirs, n_files, with_tag=None):
    for d in range(int(n_dirs)):
        os.makedirs(f"{top}/d{d}")
        for f in range(int(n_files)):
            with open(f"{top}/d{d}/f{f}", "x", encoding="ascii") as file:
                file.write(f"file {f} of {d}\n" * (300 if f % 10 else 3000))
            if with_tag:
                os.setxattr(file.name, "user.tag", str(f).encode())
                os.chmod(file.name, 0o640)


def grow(top):
    for path in files(top):
        with open(path, "a", encoding="ascii") as file:
            file.write("more\n")


def hollow(top):
    for path in files(top):
        with open(path, "r+b") as file:
            file.truncate(os.path.getsize(path) - 100)
            file.seek(1024)
            file.write(bytes(2048))


def tag(top):
    for path in files(top):
        os.setxattr(path, "user.tag", b"1")


def retag(top):
    for i, path in enumerate(sorted(files(top))):
        os.setxattr(path, "user.tag", b"2" * (5000 if i % 7 == 0 else i % 7 - 1))
        for j in range(20 if i % 25 == 1 else 0):
            os.setxattr(path, f"user.more{j}", b"3")


def default_acl(*directories):
    nobody = 0xFFFFFFFF
    entries = [(0x01, 7, nobody), (0x04, 5, nobody), (0x08, 7, os.getgid()),
               (0x10, 7, nobody), (0x20, 0, nobody)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)
    for directory in directories:
        os.setxattr(directory, "system.posix_acl_default", acl)


def describe(top):
    for path in [top] + sorted(files(top)):
        stat = os.stat(path)
        names = sorted(set(os.listxattr(path)) - {"security.selinux"})
        xattrs = {name: os.getxattr(path, name).hex() for name in names}
        print(os.path.relpath(path, top), oct(stat.st_mode), stat.st_uid, stat.st_gid, xattrs)


COMMANDS = {"fill": fill, "grow": grow, "hollow": hollow, "tag": tag, "default-acl": default_acl,
            "retag": retag, "describe": describe}
COMMANDS[sys.argv[1]](*sys.argv[2:])
