#!/usr/bin/env python3
"""A link with a delay between two TUN devices, for kernels without netem.

    delay_link.py DEVICE DEVICE ROUND-TRIP-MS

Creates both devices, which may then be moved to other network namespaces, and copies each packet
from one to the other after half the round-trip time. TCP runs end to end, so its windows see the
delay. The link loses nothing and is as fast as this process. The devices end with the process.
"""
import collections
import fcntl
import os
import select
import struct
import sys
import time

# From <linux/if_tun.h>.
TUNSETIFF = 0x400454CA
TUNSETOFFLOAD = 0x400454D0
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000
IFF_VNET_HDR = 0x4000
TUN_F_CSUM = 0x01
TUN_F_TSO4 = 0x02

PACKET_MAX = 65536 + 64  # with the header that describes its segments


def create_device(name):
    """With segmentation offload, as a network card has it, one read takes many TCP segments."""
    fd = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR
    fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH22x", name.encode(), flags))
    fcntl.ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM | TUN_F_TSO4)
    return fd


def relay(first, second, delay):
    other = {first: second, second: first}
    queued = collections.deque()  # of (time due, device, packet)
    while True:
        timeout = max(queued[0][0] - time.monotonic(), 0) if queued else None
        for fd in select.select(other, [], [], timeout)[0]:
            queued.append((time.monotonic() + delay, other[fd], os.read(fd, PACKET_MAX)))
        while queued and queued[0][0] <= time.monotonic():
            _, fd, packet = queued.popleft()
            try:
                os.write(fd, packet)
            except OSError:
                pass  # the device is not up yet


def main():
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    os.nice(-20)  # waiting for a processor would add to the delay
    relay(create_device(sys.argv[1]), create_device(sys.argv[2]), float(sys.argv[3]) / 2000)


main()
