"""Whole programs that use clients/python with gevent and with Pydantic."""
import os
import subprocess
import textwrap
import unittest

import system_modules  # noqa: F401
import pypi
import tier
from clients.test_library_programs import CLIENTS, ProgramCase
from testlib.library_case import PATIENCE_S


@tier.deep_only
class ProgramTest(ProgramCase):
    def output_of(self, code):
        (self.folder / "program.py").write_text(textwrap.dedent(code))
        result = subprocess.run(
            [pypi.program("python"), "program.py", self.url, self.topic], cwd=self.folder,
            env={**os.environ, "PYTHONPATH": CLIENTS / "python"}, capture_output=True, text=True,
            timeout=PATIENCE_S)
        self.assertEqual((result.returncode, result.stderr), (0, ""), result.stdout)
        return result.stdout

    def test_gevent_with_two_clients_and_an_event_loop_of_the_application(self):
        self.assertEqual(self.output_of("""
            import gevent.monkey
            gevent.monkey.patch_all()
            import asyncio, queue, sys
            from avocet_client import AsyncClient, Client

            url, topic = sys.argv[1:]
            ran = queue.Queue()

            async def handle(job):
                await asyncio.sleep(0.01)
                ran.put(job.data)

            async def main():
                async with AsyncClient(url) as third:
                    await third.work(topic + "/third", handle)
                    task = asyncio.current_task()
                    second.work(topic + "/second", handle)  # switches greenlets inside a task
                    assert asyncio.current_task() is task
                    for name in "first", "second", "third":
                        await third.enqueue(f"{topic}/{name}", name)
                    while ran.qsize() < 3:
                        await asyncio.sleep(0.01)

            with Client(url) as first, Client(url) as second:
                first.work(topic + "/first", lambda job: ran.put(job.data))
                asyncio.run(main())
            print(*sorted(ran.get() for _ in range(3)))
            """), "first second third\n")

    def test_a_pydantic_model_is_the_data_of_a_typed_job(self):
        self.assertEqual(self.output_of("""
            import datetime, decimal, queue, sys
            import pydantic
            from avocet_client import Client, Job

            class Order(pydantic.BaseModel, strict=True):
                total: decimal.Decimal = pydantic.Field(alias="sum")
                day: datetime.date

            url, topic = sys.argv[1:]
            order = Order(sum=decimal.Decimal("0.10"), day=datetime.date(2030, 1, 2))
            ran: queue.Queue[object] = queue.Queue()

            def handle(job: Job[Order]) -> None:
                ran.put(job.data.day if job.data == order else None)

            def untyped(job: Job) -> None:
                ran.put(job.data["orders"])

            def mistaken(job: Job[Order]) -> None:
                job.data.colour  # type: ignore[attr-defined]

            with Client(url) as client:
                client.work(topic, handle)
                client.work(topic + "/untyped", untyped)
                client.enqueue_many([{"topic": topic, "data": order}])
                print(ran.get())
                client.enqueue(topic + "/untyped", {"orders": [order]})
                print(ran.get())
            """), "2030-01-02\n[{'sum': '0.10', 'day': '2030-01-02'}]\n")
        self.run_here("env", f"PYTHONPATH={CLIENTS / 'python'}", "mypy", "--strict",
                      "--python-executable", pypi.program("python"),
                      "program.py")  # which also reports an unused comment


if __name__ == "__main__":
    unittest.main()
