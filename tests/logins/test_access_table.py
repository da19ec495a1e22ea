"""Who may do what with the objects of the MQTT user "owner", whose tenant is "shop".

A cell has "r" if the login can read the object, and "w" if it can take, change or delete it.
"-" means that it cannot, and "." that its protocol has no such request. A job is one that the owner
holds, and a letter is a dead letter. The cells follow docs/operations/security.md and tenants.md.

Each row is tried three times: as it stands; after the owner is revoked, which must give no login
more; and after its own login is revoked, which must leave it nothing."""
import functools
import re
import unittest

import system_modules  # noqa: F401
import mqtt
import sources
import tier
from belongings import ApiVisitor, Belongings, MqttVisitor
from connections import NOT_AUTHORIZED, PATIENCE_S
from harness import wait_until
from installations import INSTALLATIONS

# The same for each source: user database, password file, certificate, JWT, HTTP and PostgreSQL.
# With the tenant "open", the login has none, and the policies of the owner's queues name none.
USERS = """
login      tenant  rules    session  queue  job  result  time-out  letter  history  stream
owner      shop    stream   rw       rw     .w   rw      .w        r.      -.       r.
teammate   shop    topics   --       rw     .-   rw      .-        r.      -.       -.
trainee    shop    own      --       --     .-   --      .-        -.      -.       -.
stranger   none    own      --       --     .-   --      .-        -.      -.       -.
rival      other   own      --       --     .-   --      .-        -.      -.       -.
guest      open    topics   --       rw     .-   rw      .-        r.      -.       -.
partner    other   topics   --       --     .-   rw      .-        r.      -.       -.
auditor    none    all      --       --     .-   rw      .-        r.      r.       r.
"""
# Clients that the shipped options refuse. The impostor has the owner's name, but not its password.
REFUSED = """
login      tenant  rules    session  queue  job  result  time-out  letter  history  stream
anonymous  none    none     --       --     .-   --      .-        -.      -.       -.
impostor   none    none     --       --     .-   --      .-        -.      -.       -.
"""
# With allow_anonymous true.
ANONYMOUS = """
login      tenant  rules    session  queue  job  result  time-out  letter  history  stream
anonymous  none    topics   --       --     .-   rw      .-        r.      -.       -.
"""
API_KEYS = """
login      tenant  role           session  queue  job  result  time-out  letter  history  stream
root       none    administrator  rw       rw     rw   rw      rw        rw      r.       rw
viewer     none    viewer         r-       r-     r-   r-      r-        r-      r.       r-
publisher  none    publisher      --       --     --   -w      --        --      -.       --
monitor    none    monitor        --       --     --   --      --        --      -.       --
support    shop    administrator  --       r-     rw   rw      rw        rw      r.       r-
reports    shop    viewer         --       r-     r-   r-      r-        r-      r.       r-
till       shop    publisher      --       --     --   -w      --        --      -.       --
rival      other   administrator  --       --     --   --      --        --      -.       --
"""
# A new user with the name of the removed owner, in the user database.
SUCCESSOR = """
login      tenant  rules    session  queue  job  result  time-out  letter  history  stream
successor  none    own      --       --     .-   --      .-        -.      -.       -.
"""

# Besides these, each login may use own/LOGIN.
RULES = {"own": [], "topics": ["shop/#"], "stream": ["shop/#", "$stream/shop"],
         "all": ["shop/#", "$stream/#"]}


def rows_of(table):
    head, *lines = (line.split() for line in table.strip().splitlines())
    return [dict(zip(head, line, strict=True)) for line in lines]


def cells_of(row):
    return dict(list(row.items())[3:])


def as_text(cells):
    return "  ".join(f"{kind} {cell}" for kind, cell in cells.items()) + "\n"


def nothing(cells):
    return {kind: re.sub("[rw]", "-", cell) for kind, cell in cells.items()}


class Table(unittest.TestCase):
    maxDiff = None

    def start(self, kind, installation, rows):
        rows = [*rows_of(USERS)[:1], {"login": "colleague", "tenant": "shop", "rules": "topics"},
                *rows]
        self.source = kind(self, INSTALLATIONS[installation], {
            row["login"]: ["own/" + row["login"], *RULES[row["rules"]]] for row in rows})
        for tenant in "shop", "other":
            users = sorted({row["login"] for row in rows if row["tenant"] == tenant})
            self.source.api("/tenants/" + tenant, "PUT",
                            {"topics": [tenant + "/#"], "users": users})

    def shops(self, rows):
        return [Belongings(self.source, row["tenant"] != "open") for row in rows]

    def check(self, when, row, visitor, cells):
        with self.subTest(when, login=row["login"]):
            found = {kind: visitor.cell(kind, cell) for kind, cell in cells.items()}
            self.assertEqual(as_text(found), as_text(cells))

    def check_phases(self, rows, visit, revoke):
        """`revoke` takes the names of all logins but the owner."""
        fresh, orphaned, guarded = (self.shops(rows) for _ in range(3))
        for row, shop in zip(rows, fresh):
            self.check("before", row, visit(shop, row["login"]), cells_of(row))
        self.revoke_users(["owner"])
        for row, shop in zip(rows, orphaned):
            cells = nothing(cells_of(row)) if row["login"] == "owner" else cells_of(row)
            if self.source.ends_sessions:
                self.assertFalse(shop.state("session"), "the session ends with its login")
                cells["session"] = "--"
            self.check("owner revoked", row, visit(shop, row["login"]), cells)
        revoke([row["login"] for row in rows if row["login"] != "owner"])
        for row, shop in zip(rows, guarded):
            self.check("revoked", row, visit(shop, row["login"]), nothing(cells_of(row)))

    def revoke_users(self, names):
        """Their connections must end."""
        self.source.prepare_revocation(names)
        clients = {name: self.source.connect(name, "") for name in names}
        for name, client in clients.items():
            self.assertEqual(client.subscribe("own/" + name), [0])
        self.source.revoke(names)

        def all_have_ended():
            for name, client in list(clients.items()):
                self.source.api("/publish", "POST", {"topic": "own/" + name, "payload": "x"})
                if client.receive(PATIENCE_S).kind == mqtt.DISCONNECT:
                    del clients[name]
            return not clients

        wait_until(all_have_ended, PATIENCE_S, "the connections end")

    def visit(self, shop, login):
        return MqttVisitor(shop, login, functools.partial(self.source.connect, login))

    def check_refused(self):
        rows = rows_of(REFUSED)
        for row, shop, login in zip(rows, self.shops(rows), ((None, None), ("owner", "guess"))):
            visitor = MqttVisitor(shop, row["login"],
                                  functools.partial(self.source.connect_with, *login))
            self.assertNotEqual(visitor.client.connack.reason, 0)
            self.check("refused", row, visitor, cells_of(row))

    def check_users(self, kind, installation):
        rows = rows_of(USERS)
        self.start(kind, installation, rows)
        self.check_refused()
        self.check_phases(rows, self.visit, self.revoke_users)


class Installation:
    """The user database is the source that each installation has."""

    def test_user_database(self):
        self.check_users(sources.Database, self.installation)

    def test_a_successor(self):
        row, = rows_of(SUCCESSOR)
        self.start(sources.Database, self.installation, [])
        shop, = self.shops([row])
        self.revoke_users(["owner"])
        self.source.api("/authentication/password_based:built_in_database/users", "POST",
                        {"user_id": "owner", "password": "a new password"})
        connect = functools.partial(self.source.connect_with, "owner", "a new password")
        self.assertEqual(connect("").subscribe(["own/owner", "#", "$SYS/#"]), [NOT_AUTHORIZED] * 3)
        self.source.api(sources.RULES + "/users/owner", "PUT",
                        {"rules": sources.allow(["own/successor"])})
        self.check("successor", row, MqttVisitor(shop, row["login"], connect), cells_of(row))


class AllSources(Installation):
    def test_anonymous(self):
        rows = rows_of(ANONYMOUS)
        self.start(sources.Anonymous, self.installation, rows)
        self.check_phases(rows, self.visit, self.revoke_users)

    def test_password_file(self):
        self.check_users(sources.PasswordFile, self.installation)

    def test_certificate(self):
        self.check_users(sources.Certificate, self.installation)

    def test_jwt(self):
        self.check_users(sources.Jwt, self.installation)

    def test_http(self):
        self.check_users(sources.Http, self.installation)

    @tier.deep_only
    def test_postgresql(self):
        self.check_users(sources.Postgresql, self.installation)

    def test_api_keys(self):
        rows = rows_of(API_KEYS)
        self.start(sources.Database, self.installation, [])
        secrets = {row["login"]: self.source.api("/api_key", "POST", {
            "name": row["login"], "role": row["role"],
            **({} if row["tenant"] == "none" else {"tenant": row["tenant"]})})["api_secret"]
            for row in rows}

        def revoke(names):
            for name in names:
                self.source.api("/api_key/" + name, "DELETE")

        self.check_phases(rows, lambda shop, name: ApiVisitor(shop, (name, secrets[name])), revoke)


# The deep tier tries every source with every installation.
Others = AllSources if tier.DEEP else Installation


class ClusterInitTest(AllSources, Table):
    installation = "cluster init"


class PackageTest(Others, Table):
    installation = "package"


class ComposeTest(Others, Table):
    installation = "Compose"


class ContainerTest(Others, Table):
    installation = "container"


class ChartTest(Others, Table):
    installation = "chart"


if __name__ == "__main__":
    unittest.main()
