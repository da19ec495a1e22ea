"""Private InfluxDB and ClickHouse servers from Debian's packages, on free loopback ports."""
import contextlib
import http.client
import json
import pathlib
import shutil
import subprocess
import tempfile
import urllib.parse

import system_modules  # noqa: F401
from harness import free_ports, wait_until


class Server:
    """A subclass has `program`, and `configure()`, which returns the program's arguments."""
    program = None

    @classmethod
    def find(cls):
        return shutil.which(cls.program) or shutil.which(cls.program, path="/usr/sbin")

    def __enter__(self):
        path = self.find()
        assert path, f"{self.program} is not installed; run deploy/dependencies.sh ci"
        with contextlib.ExitStack() as stack:
            self.dir = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
            self.port, self.second_port = free_ports(2)
            self.address = f"127.0.0.1:{self.port}"
            with open(self.dir / "log", "wb") as log:
                self.process = subprocess.Popen([path, *self.configure()], cwd=self.dir,
                                                stdout=log, stderr=log)
            stack.callback(self.process.wait)
            stack.callback(self.process.kill)
            wait_until(self.is_ready, 120, f"{self.program} starts")
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *exception):
        self.stack.close()

    def is_ready(self):
        assert self.process.poll() is None, (self.dir / "log").read_text()[-2000:]
        with contextlib.suppress(OSError):
            self.request("GET", "/ping")
            return True

    def request(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPConnection(self.address, timeout=60)) as connection:
            connection.request(method, path, body)
            response = connection.getresponse()
            text = response.read().decode()
        assert response.status < 300, text
        return text


class InfluxDb(Server):
    program = "influxd"
    LOGIN = "sink:secret"

    def configure(self):
        (self.dir / "conf").write_text(f"""
            reporting-enabled = false
            reporting-disabled = true
            bind-address = "127.0.0.1:{self.second_port}"
            [meta]
            dir = "{self.dir}/meta"
            [data]
            dir = "{self.dir}/data"
            wal-dir = "{self.dir}/wal"
            [monitor]
            store-enabled = false
            [http]
            bind-address = "{self.address}"
            auth-enabled = true
            """)
        return ["-config", "conf"]

    def query(self, text):
        """Returns the rows of all series, as dictionaries."""
        user, password = self.LOGIN.split(":")
        query = urllib.parse.urlencode(dict(q=text, db="iot", epoch="ms", u=user, p=password))
        result, = json.loads(self.request("POST", "/query?" + query))["results"]
        assert "error" not in result, result
        return [dict(zip(series["columns"], row), measurement=series["name"])
                for series in result.get("series", []) for row in series["values"]]


class ClickHouse(Server):
    program = "clickhouse-server"
    LOGIN = "sink:secret"

    def configure(self):
        (self.dir / "conf.xml").write_text(f"""<yandex>
            <logger><console>1</console><level>warning</level></logger>
            <listen_host>127.0.0.1</listen_host><http_port>{self.port}</http_port>
            <path>{self.dir}/data/</path><mark_cache_size>5368709120</mark_cache_size>
            <profiles><default/></profiles><quotas><default/></quotas>
            <users><sink><password>secret</password><networks><ip>127.0.0.1</ip></networks>
                <profile>default</profile><quota>default</quota></sink></users>
            </yandex>""")
        return ["--config-file=conf.xml"]

    def query(self, text):
        """Returns the rows, with tabs between columns."""
        return self.request("POST", "/?user=sink&password=secret", text.encode()).splitlines()
