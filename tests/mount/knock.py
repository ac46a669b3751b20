"""Tries to speak to a node by a version of TLS, with the identity in a file or without
one. Fails if the node listens.

    knock.py HOST TLSv1_2|TLSv1_3 [FILE]
"""
import socket
import ssl
import sys

host, version, *identity = sys.argv[1:]
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname = False
context.verify_mode = ssl.CERT_NONE
context.minimum_version = context.maximum_version = ssl.TLSVersion[version]
context.set_alpn_protocols(["h2"])
if identity:
    context.load_cert_chain(identity[0])
try:
    with socket.create_connection((host, 7700), 10) as plain:
        with context.wrap_socket(plain) as connection:
            # A node that listens sends its settings at once.
            heard = connection.recv(1)
except TimeoutError:
    sys.exit("the node neither answers nor hangs up")
except (ssl.SSLError, ConnectionError):
    heard = b""
if heard:
    sys.exit(f"a node speaks {version} with whom it should not know")
