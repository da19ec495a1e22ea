"""An HTTP server for a test, which answers as the test says and notes what it
was asked."""
import http.server
import json
import socket
import ssl
import struct
import threading


class WebServer:
    """`answer(request)` gives (status, body), where the body is bytes or what
    JSON can say; a request has method, path, headers and body."""

    def __init__(self, answer, port=0, tls=None):
        self.seen = []
        self.answer = answer
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle_any(self):
                size = int(self.headers.get("Content-Length", 0))
                self.body = self.rfile.read(size)
                self.method = self.command
                outer.seen.append(self)
                status, body = outer.answer(self)
                kind = "text/plain"
                if not isinstance(body, bytes):
                    body = json.dumps(body).encode()
                    kind = "application/json"
                self.send_response(status)
                self.send_header("Content-Type", kind)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_GET = do_POST = do_PUT = do_PATCH = handle_any

            def log_message(self, *args):
                pass

        class Server(http.server.ThreadingHTTPServer):
            daemon_threads = True
            request_queue_size = 128
            open = set()

            def process_request(self, request, address):
                self.open.add(request)
                super().process_request(request, address)

            def shutdown_request(self, request):
                self.open.discard(request)
                super().shutdown_request(request)

            def handle_error(self, request, address):
                pass  # who asked did not wait for the answer

        self.server = Server(("127.0.0.1", port), Handler)
        self.scheme = "http" if tls is None else "https"
        if tls is not None:
            self.server.socket = tls.wrap_socket(self.server.socket,
                                                 server_side=True)
        self.port = self.server.server_address[1]
        threading.Thread(target=self.server.serve_forever,
                         kwargs={"poll_interval": 0.02}, daemon=True).start()

    def url(self, path):
        return "%s://127.0.0.1:%d%s" % (self.scheme, self.port, path)

    def stop(self):
        self.server.shutdown()
        self.server.server_close()
        for connection in list(self.server.open):
            try:
                connection.shutdown(socket.SHUT_RDWR)
            except OSError:
                pass  # closed by now


def once_per_connection(bodies):
    """An `answer` that closes a connection when it is reused, as if it had been idle for too
    long. It appends the body of each request that it accepts to `bodies`."""
    def answer(request):
        if hasattr(request, "answered"):  # one handler serves a whole connection
            raise ConnectionAbortedError
        request.answered = True
        bodies.append(request.body)
        return 204, b""
    return answer


class Http2Server:
    """Speaks just enough HTTP/2 over TLS to respond 200 with `body` to every request, except
    those whose own body contains b"unanswered". `requests` has (connection number, body)."""
    DATA, HEADERS, SETTINGS = 0, 1, 4
    END_STREAM = ACK = 1
    END_HEADERS = 4
    STATUS_200 = b"\x88"  # entry 8 of HPACK's static table

    def __init__(self, certfile, keyfile, body=b""):
        self.body = body
        self.requests = []
        self.connections = []
        self.silent_below = 0
        self.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self.tls.load_cert_chain(certfile, keyfile)
        self.tls.set_alpn_protocols(["h2"])
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def url(self, path):
        return f"https://127.0.0.1:{self.port}{path}"

    def silence(self):
        """The present connections stay open but send nothing more. New ones work."""
        self.silent_below = len(self.connections)

    def stop(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            self.connections.append(connection)
            threading.Thread(target=self.serve, args=(len(self.connections) - 1,),
                             daemon=True).start()

    def serve(self, number):
        self.connections[number].settimeout(60)
        try:
            with self.tls.wrap_socket(self.connections[number], server_side=True) as connection:
                self.converse(number, connection)
        except OSError:
            pass  # the client closed the connection

    def converse(self, number, connection):
        def send(kind, flags, stream, payload=b""):
            if number >= self.silent_below:
                connection.sendall(struct.pack(">IBI", len(payload) << 8 | kind, flags, stream)
                                   + payload)
        bodies = {}
        with connection.makefile("rb") as source:
            source.read(24)  # the preface
            send(self.SETTINGS, 0, 0)
            while len(head := source.read(9)) == 9:
                word, flags, stream = struct.unpack(">IBI", head)
                kind, payload = word & 0xFF, source.read(word >> 8)
                if kind == self.SETTINGS and not flags & self.ACK:
                    send(self.SETTINGS, self.ACK, 0)
                if kind == self.DATA:
                    bodies[stream] = bodies.get(stream, b"") + payload
                if kind in (self.DATA, self.HEADERS) and flags & self.END_STREAM:
                    body = bodies.pop(stream, b"")
                    self.requests.append((number, body))
                    if b"unanswered" not in body:
                        send(self.HEADERS, self.END_HEADERS, stream, self.STATUS_200)
                        send(self.DATA, self.END_STREAM, stream, self.body)
