"""Runs the new program of an upgrade, and kills the old process at its last message.

    handover_kill.py lost|delivered PROGRAM --take-over=DESCRIPTORS ARGUMENT...
"""
import os
import signal
import socket
import sys

old = os.getppid()
peer = int(sys.argv[3].split(",")[4])
relay, new = socket.socketpair(type=socket.SOCK_SEQPACKET)
if os.fork():
    os.dup2(new.fileno(), peer)
    os.execv(sys.argv[2], sys.argv[2:])
new.close()
os.write(peer, relay.recv(1024))
relay.send(os.read(peer, 1))
os.write(peer, relay.recv(1024))
last = os.read(peer, 1)
os.kill(old, signal.SIGKILL)
if sys.argv[1] == "delivered":
    relay.send(last)
