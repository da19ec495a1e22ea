"""An HTTP service on a free loopback port that records its requests."""
import collections
import http.server
import threading

Request = collections.namedtuple("Request", "path headers body")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        request = Request(self.path, self.headers,
                          self.rfile.read(int(self.headers["Content-Length"])))
        self.server.requests.append(request)
        answer = self.server.answer(request)
        status, headers = answer if isinstance(answer, tuple) else (answer, {})
        self.send_response(status)
        for name, value in {"Content-Length": "0", **headers}.items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, *arguments):
        pass


class Service(http.server.ThreadingHTTPServer):
    """`answer(request)` returns a status, or a status and a dictionary of headers."""
    request_queue_size = 128

    def __init__(self, answer=lambda request: 200, tls=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.answer = answer
        self.requests = []
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server_port}"
        if tls is not None:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def handle_error(self, request, address):
        pass  # the client did not wait for the response

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()
