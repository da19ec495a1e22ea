"""A client that resumes TLS sessions."""
import socket
import ssl

import mqtt

CONNECT = mqtt.packet(1, 0, mqtt.text("MQTT") + b"\x04\x02\x00\x3c" + mqtt.text(""))
OPEN, OTHER, MUTUAL = range(3)  # the TLS listeners of each node


class Device:
    """A client that presents the same ticket on every connection."""

    def __init__(self, certificates, version):
        self.context = ssl.create_default_context(cafile=certificates.path("ca.pem"))
        self.context.minimum_version = self.context.maximum_version = version
        self.ticket = None

    def connect(self, node, listener=OPEN):
        """Returns whether the session was resumed, and the newest session."""
        with socket.create_connection((node.host, node.tls[listener]), 30) as tcp:
            with self.context.wrap_socket(tcp, server_hostname="localhost",
                                          session=self.ticket) as tls:
                tls.sendall(CONNECT)
                if tls.recv(4) != b"\x20\x02\x00\x00":
                    raise ConnectionError("no CONNACK")
                return tls.session_reused, tls.session

    def resumes(self, node, listener=OPEN):
        return self.connect(node, listener)[0]
