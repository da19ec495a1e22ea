"""The Node.js library's work() inside a request or a transaction of Sequelize and MikroORM."""
import json
import shutil
import subprocess
import unittest

import system_modules  # noqa: F401
from testlib import jvm, libraries, postgres
from testlib.library_case import PATIENCE_S, LibraryCase

SOURCES = jvm.ROOT / "tests/stacks/web"
ALL_ROWS = "0,2,4,6,8,10"


class OrmCase(LibraryCase):
    packages = SOURCES

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        libraries.build_for_node()
        cls.folder = jvm.ROOT / "build/orms" / cls.packages.name
        with jvm.outdated(cls.folder, cls.packages / "package-lock.json") as stale:
            for file in *cls.packages.glob("package*.json"), SOURCES / "orm_worker.js":
                shutil.copy(file, cls.folder)
            if stale:
                jvm.run("npm", "ci", "--ignore-scripts", "--no-audit", cwd=cls.folder)
        cls.database = cls.enterClassContext(postgres.Postgres())

    def check(self, rows, warning, values="acme ann", **task):
        self.database.sql(f"CREATE TABLE {self.topic} (id integer PRIMARY KEY)")
        task["database"] = {"host": "127.0.0.1", "port": self.database.port,
                            "password": postgres.PASSWORD}
        seen = json.loads(subprocess.check_output(
            ["node", self.folder / "orm_worker.js", jvm.ROOT / "clients/node",
             *libraries.urls(self.node), self.topic, json.dumps(task)], timeout=PATIENCE_S))
        stored = self.database.sql(f"SELECT id FROM {self.topic} ORDER BY id")
        self.assertEqual(",".join(stored), rows)
        self.assertEqual(seen["values"], [values])
        self.assertIn(len(seen["warnings"]), {1, task.get("workers")} if warning else {0}, seen)
        for text in seen["warnings"]:
            self.assertIn(warning, text)


class SequelizeTest(OrmCase):
    def test_concurrent_jobs_outlast_the_rollback_of_a_sequelize_transaction(self):
        self.check(ALL_ROWS, "without the Sequelize transaction", scope="sequelize", concurrency=4)

    def test_one_job_at_a_time_stays_in_the_transaction_with_a_warning(self):
        self.check("", "a rollback undoes finished jobs", scope="sequelize")

    def test_an_option_shares_the_transaction(self):
        self.check("", None, scope="sequelize", concurrency=4, shareConnections=True)


class MikroOrmTest(OrmCase):
    def test_concurrent_jobs_outlast_the_rollback_of_a_mikro_orm_transaction(self):
        self.check(ALL_ROWS, "without the MikroORM transaction", scope="transaction", concurrency=4)

    def test_concurrent_jobs_have_their_own_entity_managers(self):
        self.check(ALL_ROWS, "without the MikroORM entity manager", scope="request", concurrency=4)

    def test_the_jobs_of_several_workers_have_their_own_entity_managers(self):
        self.check(ALL_ROWS, "without the MikroORM entity manager", scope="request", workers=2)

    def test_one_job_at_a_time_keeps_the_entity_manager(self):
        self.check(ALL_ROWS, None, scope="request")

    def test_a_snapshot_starts_the_jobs_with_an_empty_context(self):
        self.check("", None, "none", scope="transaction", concurrency=4, startsEmpty=True)


class MikroOrm6Test(MikroOrmTest):
    """Version 6 is a CommonJS module, and version 7 is an ES module."""
    packages = SOURCES / "mikro_orm_6"


if __name__ == "__main__":
    unittest.main()
