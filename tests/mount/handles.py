"""File handles, as text.

  handles.py of PATH                  tell its handle
  handles.py forge HANDLE NUMBER      the same handle with another inode number
  handles.py open MOUNTPOINT HANDLE   tell a file's bytes, a directory's path, or the error"""
import ctypes
import errno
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


def open_handle(mountpoint, text):
    fd = libc.open_by_handle_at(os.open(mountpoint, os.O_RDONLY), bytes.fromhex(text), os.O_RDONLY)
    if fd < 0:
        return errno.errorcode[ctypes.get_errno()]
    return os.readlink(f"/proc/self/fd/{fd}") if os.path.isdir(fd) else os.read(fd, 100).decode()


print({"of": handle_of, "forge": forge, "open": open_handle}[sys.argv[1]](*sys.argv[2:]))
