"""librdkafka's mock cluster in this process, and a proxy that adds TLS and SASL to it."""
import contextlib
import ctypes
import json
import os
import pathlib
import socket
import struct
import subprocess
import threading

PRODUCE, METADATA, SASL_HANDSHAKE, API_VERSIONS, SASL_AUTHENTICATE = 0, 3, 17, 18, 36

library = ctypes.CDLL("librdkafka.so.1")


def call(name, *arguments, returns=ctypes.c_int):
    function = getattr(library, "rd_kafka_" + name)
    function.restype = returns
    result = function(*arguments)
    return ctypes.c_void_p(result) if returns is ctypes.c_void_p else result


def disable_nagle(ports):
    """Sets TCP_NODELAY on this process's listeners; their connections inherit it.

    Kafka brokers set it. The mock does not, so it delays all but the first response
    to a batch by the client's delayed acknowledgement, about 40 ms."""
    found = set()
    for fd in map(int, os.listdir("/proc/self/fd")):
        if not pathlib.Path(f"/proc/self/fd/{fd}").is_socket():
            continue
        with (contextlib.suppress(OSError),
              socket.fromfd(fd, socket.AF_INET, socket.SOCK_STREAM) as listener):
            if (listener.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)
                    and listener.getsockname()[1] in ports):
                listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                found.add(listener.getsockname()[1])
    assert found == ports, (found, ports)


class MockKafka:
    """The brokers listen on loopback. A partition keeps only its last 5 MB."""

    def __init__(self, brokers=1):
        conf = call("conf_new", returns=ctypes.c_void_p)
        call("conf_set_log_cb", conf, None)
        error = ctypes.create_string_buffer(256)
        self.client = call("new", 0, conf, error, ctypes.c_size_t(256), returns=ctypes.c_void_p)
        assert self.client, error.value
        self.cluster = call("mock_cluster_new", self.client, brokers, returns=ctypes.c_void_p)
        self.brokers = range(1, brokers + 1)
        self.servers = call("mock_cluster_bootstraps", self.cluster,
                            returns=ctypes.c_char_p).decode()
        disable_nagle({int(server.split(":")[1]) for server in self.servers.split(",")})

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        call("mock_cluster_destroy", self.cluster)
        call("destroy", self.client)

    def create_topic(self, name, partitions=1):
        assert call("mock_topic_create", self.cluster, name.encode(), partitions, 1) == 0

    def set_topic_error(self, name, code):
        call("mock_topic_set_error", self.cluster, name.encode(), code)

    def remove_leader(self, topic, partition):
        assert call("mock_partition_set_leader", self.cluster, topic.encode(), partition, -1) == 0

    def fail_produce_requests(self, *codes):
        """The next requests get these error codes; 0 is a success."""
        call("mock_push_request_errors_array", self.cluster, PRODUCE, ctypes.c_size_t(len(codes)),
             (ctypes.c_int * len(codes))(*codes))

    def set_running(self, running):
        for broker in self.brokers:
            call("mock_broker_set_up" if running else "mock_broker_set_down", self.cluster, broker)

    def set_delay(self, milliseconds):
        for broker in self.brokers:
            call("mock_broker_set_rtt", self.cluster, broker, milliseconds)

    def consume(self, topic, *options):
        return subprocess.run(
            ["kcat", "-C", "-b", self.servers, "-t", topic, "-e", "-q", "-X",
             "fetch.wait.max.ms=10", *options],
            check=True, stdout=subprocess.PIPE, timeout=120).stdout

    def records(self, topic):
        return [json.loads(line) for line in self.consume(topic, "-J").splitlines()]

    def payloads(self, topic):
        return [record["payload"] for record in self.records(topic)]


def read_frame(stream):
    header = stream.read(4)
    if len(header) < 4:
        raise ConnectionError
    return stream.read(struct.unpack(">i", header)[0])


class SecureProxy:
    """Terminates TLS and SASL/PLAIN, which the mock cluster lacks, in front of one broker.

    With SCRAM, it checks the client's final nonce as RFC 5802 demands, and refuses the login."""

    def __init__(self, kafka, tls, username, password, mechanism="PLAIN"):
        self.mechanism = mechanism.encode()
        self.nonces_match = set()
        self.tls = tls
        self.token = f"\0{username}\0{password}".encode()
        self.broker_port = int(kafka.servers.split(":")[1])
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.acks = set()  # of the produce requests that have passed
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                client, _ = self.listener.accept()
                threading.Thread(target=self.serve, args=[client], daemon=True).start()

    def serve(self, plain):
        with (contextlib.suppress(OSError), plain,
              self.tls.wrap_socket(plain, server_side=True) as client,
              socket.create_connection(("127.0.0.1", self.broker_port)) as broker,
              client.makefile("rb") as requests, broker.makefile("rb") as responses):
            authenticated = False
            nonce = None
            while True:
                request = read_frame(requests)
                key, version, correlation, id_size = struct.unpack_from(">hh4sh", request)
                body = request[10 + id_size:]
                if key == SASL_HANDSHAKE:
                    response = (correlation + struct.pack(">hih", 0, 1, len(self.mechanism))
                                + self.mechanism)
                elif key == SASL_AUTHENTICATE and body[4:].startswith(b"n,,"):
                    nonce = body.partition(b",r=")[2] + b"server"
                    challenge = b"r=" + nonce + b",s=c2FsdA==,i=4096"
                    response = correlation + struct.pack(">hhi", 0, 0, len(challenge)) + challenge
                elif key == SASL_AUTHENTICATE:
                    if nonce is not None:
                        self.nonces_match.add(b",r=" + nonce + b",p=" in body)
                    authenticated = body[4:] == self.token
                    text = b"" if authenticated else b"Invalid username or password"
                    response = (correlation + struct.pack(">hh", 58 if text else 0, len(text))
                                + text + bytes(4))
                elif key == API_VERSIONS or authenticated:
                    if key == PRODUCE:
                        self.acks.add(struct.unpack_from(">hh", body)[1])
                    broker.sendall(struct.pack(">i", len(request)) + request)
                    response = self.rewrite(key, version, read_frame(responses))
                else:
                    return
                client.sendall(struct.pack(">i", len(response)) + response)

    def rewrite(self, key, version, response):
        if key == METADATA:
            return response.replace(b"127.0.0.1" + struct.pack(">i", self.broker_port),
                                    b"127.0.0.1" + struct.pack(">i", self.port))
        if key == API_VERSIONS and version >= 3:
            # UNSUPPORTED_VERSION: the client asks again, in the simplest format.
            return response[:4] + struct.pack(">hihhh", 35, 1, API_VERSIONS, 0, 0)
        if key == API_VERSIONS:
            count, = struct.unpack_from(">i", response, 6)
            sasl = struct.pack(">6h", SASL_HANDSHAKE, 0, 1, SASL_AUTHENTICATE, 0, 0)
            return response[:6] + struct.pack(">i", count + 2) + sasl + response[10:]
        return response
