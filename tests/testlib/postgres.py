"""A private PostgreSQL server from Debian's package, on a free loopback port."""
import contextlib
import glob
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile

from harness import free_ports, wait_until

PASSWORD = "pg secret'@/1"


def program(name):
    found = glob.glob(f"/usr/lib/postgresql/*/bin/{name}")
    assert found, "PostgreSQL is not installed; run deploy/dependencies.sh ci"
    return max(found)


class Postgres:
    """The user "sink" owns the database "sink", and needs PASSWORD over TCP."""

    def __init__(self, *options):
        self.dir = tempfile.mkdtemp(prefix="avocet-postgres-")
        self.port, = free_ports(1)
        self.options = list(options)
        self.process = None
        self.connection = f"host=127.0.0.1 port={self.port} user=sink dbname=sink"
        # The server refuses to run as root.
        self.identity = {}
        if os.getuid() == 0:
            self.identity = dict(user="postgres", group="postgres", extra_groups=[])
            shutil.chown(self.dir, "postgres")

    def __enter__(self):
        try:
            subprocess.run(
                [program("initdb"), "-D", "data", "-U", "admin", "-E", "UTF8", "--no-locale",
                 "--no-sync", "--auth-local=trust", "--auth-host=scram-sha-256"],
                cwd=self.dir, check=True, stdout=subprocess.DEVNULL, timeout=300, **self.identity)
            self.start()
            quoted = PASSWORD.replace("'", "''")
            self.sql(f"CREATE USER sink PASSWORD '{quoted}'; CREATE DATABASE sink OWNER sink",
                     user="admin", database="postgres")
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *exception):
        self.crash()
        shutil.rmtree(self.dir)

    def add_file(self, source):
        """Copies a file to where the server may read it, and returns the path."""
        path = shutil.copy(source, self.dir)
        os.chmod(path, 0o600)
        if self.identity:
            shutil.chown(path, "postgres")
        return path

    def start(self, *options):
        settings = ["listen_addresses=127.0.0.1", f"unix_socket_directories={self.dir}",
                    "timezone=UTC", *self.options, *options]
        with open(f"{self.dir}/log", "ab") as log:
            self.process = subprocess.Popen(
                [program("postgres"), "-D", "data", "-p", str(self.port),
                 *(f"-c{setting}" for setting in settings)],
                cwd=self.dir, stdout=log, stderr=log, **self.identity)
        wait_until(self.is_ready, 120, "PostgreSQL starts")

    def is_ready(self):
        assert self.process.poll() is None, pathlib.Path(self.dir, "log").read_text()[-2000:]
        command = [program("pg_isready"), "-q", "-h", self.dir, "-p", str(self.port)]
        return subprocess.run(command).returncode == 0

    def crash(self):
        """An immediate shutdown, after which the server needs crash recovery."""
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(signal.SIGQUIT)
            self.process.wait(120)

    @contextlib.contextmanager
    def as_standby(self):
        """Restarts the server as a standby without a primary, and promotes it afterwards."""
        self.process.send_signal(signal.SIGINT)
        self.process.wait(120)
        pathlib.Path(self.dir, "data/standby.signal").touch()
        if self.identity:
            shutil.chown(f"{self.dir}/data/standby.signal", "postgres")
        self.start()
        try:
            yield
        finally:
            self.sql("SELECT pg_promote()", user="admin")

    @contextlib.contextmanager
    def pgbouncer(self):
        """Two server connections in transaction mode. Yields the port."""
        program = shutil.which("pgbouncer", path=os.environ["PATH"] + ":/usr/sbin")
        assert program, "PgBouncer is not installed; run deploy/dependencies.sh ci"
        port, = free_ports(1)
        folder = pathlib.Path(self.dir)
        (folder / "users").write_text(f'"sink" "{PASSWORD}"\n')
        (folder / "pgbouncer.ini").write_text(
            f"[databases]\nsink = host=127.0.0.1 port={self.port}\n[pgbouncer]\n"
            f"listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir =\n"
            "auth_type = scram-sha-256\nauth_file = users\n"
            "pool_mode = transaction\ndefault_pool_size = 2\nserver_round_robin = 1\n")

        def is_listening():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", port)) == 0
        with subprocess.Popen([program, "-q", "pgbouncer.ini"], cwd=folder,
                              **self.identity) as process:
            try:
                wait_until(is_listening, 60, "PgBouncer starts")
                yield port
            finally:
                process.kill()

    def psql(self, user="sink", database="sink"):
        return [program("psql"), "-XqAt", "-v", "ON_ERROR_STOP=1", "-h", self.dir,
                "-p", str(self.port), "-U", user, database]

    def sql(self, text, **identity):
        """Returns the rows, with "|" between columns."""
        done = subprocess.run(self.psql(**identity), input=text, capture_output=True,
                              encoding="utf-8", timeout=120)
        assert done.returncode == 0, done.stderr
        return done.stdout.splitlines()
