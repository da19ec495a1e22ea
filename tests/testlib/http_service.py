"""An HTTP service on a free loopback port that records its requests."""
import collections
import http.server
import ssl
import threading

Request = collections.namedtuple("Request", "path headers body")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        request = Request(self.path, self.headers,
                          self.rfile.read(int(self.headers["Content-Length"] or 0)))
        self.server.methods.append(self.command)
        self.server.requests.append(request)
        if isinstance(self.connection, ssl.SSLSocket) and self.connection.getpeercert():
            self.server.issuers.append(self.connection.getpeercert()["issuer"][0][0][1])
        answer = self.server.answer(request)
        if answer is None:
            self.close_connection = True
            return
        status, headers, *body = answer if isinstance(answer, tuple) else (answer, {})
        body = b"".join(body)
        self.send_response(status)
        for name, value in {"Content-Length": str(len(body)), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if body:
            self.wfile.write(body)

    do_PUT = do_PATCH = do_DELETE = do_GET = do_POST

    def log_message(self, *arguments):
        pass


class Service(http.server.ThreadingHTTPServer):
    """`answer(request)` returns a status, or a status, a dictionary of headers and optionally a
    body. With None, the service closes the connection without a response."""
    request_queue_size = 128

    def __init__(self, answer=lambda request: 200, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer = answer
        self.requests = []
        self.methods = []
        self.issuers = []  # of the clients' certificates
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def handle_error(self, request, address):
        pass  # the client did not wait for the response

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()
