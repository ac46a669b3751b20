"""File handles, as text.

  handles.py of PATH                  tell its handle
  handles.py forge HANDLE NUMBER      the same handle with another inode number
  handles.py open MOUNTPOINT HANDLE   tell a file's bytes, a directory's path, or the error
  handles.py lock MOUNTPOINT HANDLE   try flock(2), and print "locked" or the error"""
import ctypes
import errno
import fcntl
import os
import struct
import sys

libc = ctypes.CDLL(None, use_errno=True)
AT_FDCWD, HANDLE_MAX = -100, 128


def handle_of(path):
    handle = ctypes.create_string_buffer(struct.pack("I", HANDLE_MAX), 8 + HANDLE_MAX)
    if libc.name_to_handle_at(AT_FDCWD, path.encode(), handle, ctypes.byref(ctypes.c_int()), 0) != 0:
        raise OSError(ctypes.get_errno(), "name_to_handle_at")
    return handle.raw.hex()


def forge(text, number):
    handle = bytearray.fromhex(text)
    struct.pack_into("II", handle, 8, *divmod(int(number, 0), 1 << 32))
    return handle.hex()


def open_by_handle(mountpoint, text):
    root = os.open(mountpoint, os.O_RDONLY)
    return libc.open_by_handle_at(root, bytes.fromhex(text), os.O_RDONLY)


def lock(mountpoint, text):
    if libc.flock(open_by_handle(mountpoint, text), fcntl.LOCK_EX | fcntl.LOCK_NB) != 0:
        return errno.errorcode[ctypes.get_errno()]
    return "locked"


def open_handle(mountpoint, text):
    fd = open_by_handle(mountpoint, text)
    if fd < 0:
        return errno.errorcode[ctypes.get_errno()]
    return os.readlink(f"/proc/self/fd/{fd}") if os.path.isdir(fd) else os.read(fd, 100).decode()


COMMANDS = {"of": handle_of, "forge": forge, "open": open_handle, "lock": lock}
print(COMMANDS[sys.argv[1]](*sys.argv[2:]))
