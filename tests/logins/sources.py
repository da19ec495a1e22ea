"""Each kind of login, behind one interface. A login may use a list of topic filters."""
import base64
import hashlib
import json
import pathlib
import ssl
import tempfile
import time

import system_modules  # noqa: F401
import mqtt
from certificates import Certificates
from connections import PATIENCE_S, reload
from ctl import ctl
from harness import Cluster, free_ports
from login_case import ACL_QUERY, AUTH_QUERY, SCHEMA, sha256
from test_plugins import SECRET, token
from testlib.http_service import Service
from testlib.postgres import PASSWORD, Postgres

RULES = "/authorization/sources/built_in_database/rules"


def allow(filters, **conditions):
    return [{"permission": "allow", "action": "all", "topic": f, **conditions} for f in filters]


def covers(rule, topic):
    return topic == rule or rule.endswith("#") and topic.startswith(rule[:-1])


class Database:
    """A node with an installation's options. The other sources add theirs."""
    ends_sessions = True  # a revocation deletes them

    def __init__(self, case, installation, logins):
        self.case, self.logins = case, dict(logins)
        self.dir = pathlib.Path(case.enterContext(tempfile.TemporaryDirectory()))
        self.passwd = self.dir / "passwd"
        self.passwd.touch(0o600)
        options = [f"password_file {self.passwd}" if line.startswith("password_file") else line
                   for line in installation]
        cluster = Cluster(1, options=self.configure(options))
        self.node, = cluster.nodes
        config = pathlib.Path(self.node.config)  # without the option of the harness
        config.write_text(config.read_text().replace("allow_anonymous true\n", "", 1))
        case.enterContext(cluster)
        for name, filters in logins.items():
            self.add(name, filters)

    def configure(self, options):
        return options

    def api(self, path, method="GET", body=None):
        status, answer = self.node.api("/api/v5" + path, method, body, PATIENCE_S)
        assert status < 300, (path, answer)
        return answer

    def add(self, name, filters):
        # An imported hash is much quicker to check than Argon2id.
        self.api("/authentication/password_based:built_in_database/import_users?type=hash", "POST",
                 [{"user_id": name, "salt": "s",
                   "password_hash": sha256("s" + self.password(name))}])
        self.api(f"{RULES}/users/{name}", "PUT", {"rules": allow(filters)})

    def password(self, name):
        return "password of " + name

    def connect(self, name, client_id, **options):
        return self.connect_with(name, self.password(name), client_id, **options)

    def connect_with(self, name, password, client_id, **options):
        client = mqtt.Client(self.node.mqtt, client_id, version=5, username=name, keepalive=0,
                             password=password, timeout=PATIENCE_S, **options)
        self.case.addCleanup(client.close)
        return client

    def prepare_revocation(self, names):
        """Precedes the last connections of these logins."""

    def revoke(self, names):
        for name in names:
            ctl(self.node, "logins", "remove", name, "--discard")


class Anonymous(Database):
    """The owner is a user, and anonymous clients are admitted."""

    def configure(self, options):
        return [*options, "allow_anonymous true"]

    def add(self, name, filters):
        if name == "anonymous":
            self.api(RULES + "/all", "POST", {"rules": allow(filters, username="")})
        else:
            super().add(name, filters)

    def connect(self, name, client_id, **options):
        if name == "anonymous":
            return self.connect_with(None, None, client_id, **options)
        return super().connect(name, client_id, **options)

    def revoke(self, names):
        super().revoke(set(names) - {"anonymous"})
        if "anonymous" in names:
            config = pathlib.Path(self.node.config)
            config.write_text(config.read_text() + "allow_anonymous false\n")
            reload(self.node)


class Certificate(Database):
    ends_sessions = False

    def configure(self, options):
        self.certificates = Certificates(str(self.dir), Certificates.EC)
        self.contexts = {}
        self.port, = free_ports(1)
        return [*options, f"listener {self.port} 127.0.0.1", *self.certificates.listener(
            "require_certificate true", "use_identity_as_username true")]

    def add(self, name, filters):
        path = self.certificates.path
        self.certificates.issue(name, name, "extendedKeyUsage=clientAuth\n")
        self.contexts[name] = ssl.create_default_context(cafile=path("ca.pem"))
        self.contexts[name].load_cert_chain(path(name + ".pem"), path(name + ".key"))
        self.api(f"{RULES}/users/{name}", "PUT", {"rules": allow(filters)})

    def connect(self, name, client_id, **options):
        client = mqtt.Client(self.port, client_id, version=5, keepalive=0, timeout=PATIENCE_S,
                             tls=self.contexts[name], **options)
        self.case.addCleanup(client.close)
        return client

    def revoke(self, names):
        for name in names:
            ctl(self.node, "ban", "add", "username=" + name)


class External(Database):
    """A source that has both the logins and their rules."""
    ends_sessions = False

    def configure(self, options):
        # The chart's passwordFile: false.
        return [line for line in options if not line.startswith("password_file")] + self.lines()

    def add(self, name, filters):
        pass


class PasswordFile(External):
    def lines(self):
        (self.dir / "acl").write_text("".join(
            f"user {name}\n" + "".join(f"topic readwrite {f}\n" for f in filters)
            for name, filters in self.logins.items()))
        self.write_passwords()
        return [f"password_file {self.passwd}", f"acl_file {self.dir}/acl"]

    def write_passwords(self):
        def entry(name):
            digest = hashlib.sha512(self.password(name).encode() + b"twelve bytes").digest()
            return b"%s:$6$%s$%s\n" % (name.encode(),
                                       *map(base64.b64encode, (b"twelve bytes", digest)))
        self.passwd.write_bytes(b"".join(map(entry, self.logins)))

    def revoke(self, names):
        for name in names:
            del self.logins[name]
        self.write_passwords()
        reload(self.node)


class Jwt(External):
    """A login is revoked by not renewing its token."""

    def lines(self):
        self.expiry = dict.fromkeys(self.logins, int(time.time()) + 3600)
        (self.dir / "key").write_bytes(SECRET)
        return ["plugin jwt", f"plugin_opt_key HS256 {self.dir}/key"]

    def password(self, name):
        return token(sub=name, exp=self.expiry[name], acl={"all": self.logins[name]})

    def prepare_revocation(self, names):
        self.expiry.update(dict.fromkeys(names, int(time.time()) + 3))

    def revoke(self, names):
        time.sleep(max(0, self.expiry[names[0]] + 0.1 - time.time()))


class Http(External):
    def lines(self):
        url = self.case.enterContext(Service(self.answer)).url
        return ["plugin http", f"plugin_opt_auth_url {url}/login", f"plugin_opt_acl_url {url}/acl",
                "plugin_opt_acl_cache 1"]

    def answer(self, request):
        asked = json.loads(request.body)
        name = asked["username"]
        if request.path == "/login":
            allowed = name in self.logins and asked["password"] == self.password(name)
        else:
            allowed = any(covers(f, asked["topic"]) for f in self.logins.get(name, ()))
        return (200, {"Content-Type": "application/json"},
                json.dumps({"result": "allow" if allowed else "deny"}).encode())

    def revoke(self, names):
        for name in names:
            del self.logins[name]


class Postgresql(External):
    def lines(self):
        self.server = self.case.enterContext(Postgres("fsync=off"))
        self.server.sql(SCHEMA)
        options = {"connection": self.server.connection, "password": PASSWORD, "acl_cache": "1",
                   "auth_query": AUTH_QUERY, "acl_query": ACL_QUERY}
        return ["plugin postgresql", *(f"plugin_opt_{name} " + value.replace("${", "$${")
                                       for name, value in options.items())]

    def add(self, name, filters):
        self.server.sql(
            f"INSERT INTO mqtt_user VALUES (DEFAULT, '{name}', '{sha256(self.password(name))}');"
            + "".join(f"INSERT INTO mqtt_acl VALUES (DEFAULT, '{name}', 'allow', 'all', '{f}');"
                      for f in filters))

    def revoke(self, names):
        self.server.sql("".join(f"DELETE FROM {table} WHERE username = '{name}';"
                                for name in names for table in ("mqtt_user", "mqtt_acl")))
