"""nginx on loopback in front of a cluster's API, with the configuration of the manual."""
import base64
import collections
import http.client
import json
import pathlib
import re
import socket
import ssl
import subprocess
import tempfile

from certificates import Certificates
from harness import PASSWORD, free_ports, wait_until

MANUAL = pathlib.Path(__file__).resolve().parents[2] / "docs/operations/reverse-proxy.md"
ADMIN = ("admin", PASSWORD)

Reply = collections.namedtuple("Reply", "status body warnings upstream")


def request(connection, method, path, body=None, user=ADMIN, token=None, headers=None):
    """Sends one request, and closes the connection."""
    credentials = base64.b64encode(":".join(user).encode()).decode()
    try:
        connection.request(method, path, None if body is None else json.dumps(body), {
            "Authorization": f"Bearer {token}" if token else f"Basic {credentials}",
            "Content-Type": "application/json", **(headers or {})})
        reply = connection.getresponse()
        text = reply.read().decode(errors="replace")
    finally:
        connection.close()
    is_json = reply.headers["Content-Type"] == "application/json"
    return Reply(reply.status, json.loads(text) if is_json else text,
                 reply.headers.get_all("Avocet-Warning", []), reply.headers["Upstream"])


class Nginx:
    """Create it before the cluster, which needs its `options`, and then call start()."""

    def __init__(self, prefix="/avocet"):
        self.folder = tempfile.TemporaryDirectory(prefix="avocet-nginx-")
        self.dir = pathlib.Path(self.folder.name)
        self.ca = Certificates(self.dir, Certificates.EC).path("ca.pem")
        self.tls = ssl.create_default_context(cafile=self.ca)
        self.port, = free_ports(1)
        self.prefix = prefix
        self.origin = f"https://localhost:{self.port}"
        self.url = self.origin + prefix
        self.options = [f"admin_public_url {self.url}", "admin_trusted_proxies 127.0.0.1"]
        self.env = {"AVOCET_URL": self.url, "AVOCET_CAFILE": self.ca}
        self.process = None

    def configuration(self, nodes, location, nodes_ca):
        text = re.search(r"```nginx\n(.*?)```", MANUAL.read_text(), re.S)[1]
        text = re.sub(r"10\.0\.0\.(\d):18083",
                      lambda found: f"127.0.0.1:{nodes[int(found[1]) % len(nodes)].http}", text)
        text = text.replace("listen 443", f"listen 127.0.0.1:{self.port}")
        text = text.replace("location /avocet/", f"location {self.prefix}/")
        if nodes_ca:
            text = text.replace("/etc/nginx/tls/ca.pem", nodes_ca)
        else:
            text = text.replace("https://avocet", "http://avocet")
        if location:
            text = re.sub(r"proxy_pass[^}]*", location, text)
        return self.wrap(text.replace("/etc/nginx/tls", str(self.dir)))

    def wrap(self, text):
        """Returns a whole configuration, with `text` in its http block."""
        temporary = "".join(f"{kind}_temp_path {self.dir}/{kind};"
                            for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        return (f"daemon off; master_process off; pid {self.dir}/pid; events {{}}\n"
                f"http {{ access_log off; add_header Upstream $upstream_addr always; {temporary}\n"
                f"{text} }}")

    def start(self, nodes, location=None, nodes_ca=None):
        """`location` replaces the directives of the manual's location block."""
        path = self.dir / "nginx.conf"
        path.write_text(self.configuration(nodes, location, nodes_ca))
        self.process = subprocess.Popen(
            ["/usr/sbin/nginx", "-p", self.dir, "-e", self.dir / "log", "-c", path])
        wait_until(self.listens, 30, "nginx listens")
        return self

    def listens(self):
        assert self.process.poll() is None, (self.dir / "log").read_text()
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def connect(self, source="127.0.0.1"):
        return http.client.HTTPSConnection("127.0.0.1", self.port, timeout=60, context=self.tls,
                                           source_address=(source, 0))

    def call(self, method, path, body=None, source="127.0.0.1", **options):
        return request(self.connect(source), method, f"{self.prefix}/api/v5{path}", body, **options)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        if self.process is not None:
            self.process.terminate()
            self.process.wait(30)
        self.folder.cleanup()
