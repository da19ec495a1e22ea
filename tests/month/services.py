"""The consumers of the month, and the account of the jobs that they are owed."""
import collections
import logging
import sys
import time

import paho.mqtt.client as paho

import system_modules  # noqa: F401
from harness import wait_until
from testlib.clock import MINUTE, PATIENCE_S
from testlib.releases import ROOT

sys.path.insert(0, str(ROOT / "clients/python"))
import avocet_client  # noqa: E402

logging.getLogger("avocet_client").setLevel(logging.CRITICAL)

WORKERS = 2
JOB_S = 0.005
# A restart can repeat a job whose acknowledgement was in flight. That happens at once.
REDELIVERY_S = 10 * MINUTE


def sample_of(items):
    return ", ".join(sorted(items)[:3]) + (", ..." if len(items) > 3 else "")


class Account:
    """The jobs that the broker has acknowledged, and the times at which they ran."""

    def __init__(self, name, clock):
        self.name, self.clock = name, clock
        self.owed = set()
        self.runs = collections.defaultdict(list)

    def record(self, job):
        self.runs[job].append(self.clock.now())

    def faults(self):
        runs = dict(self.runs)
        kinds = {"never ran": self.owed - set(runs),
                 "ran, but should not exist": set(runs) - self.owed,
                 "ran again after they were finished":
                     [job for job, times in runs.items() if times[-1] - times[0] > REDELIVERY_S]}
        return [f"{self.name}: {len(jobs)} jobs {what}: {sample_of(jobs)}"
                for what, jobs in kinds.items() if jobs]


class Service(Account):
    """Workers as a newcomer writes them with Paho: clean sessions, no policy."""

    def __init__(self, name, deployment, protocol=paho.MQTTv5):
        super().__init__(name, deployment.clock)
        self.deployment, self.protocol = deployment, protocol
        self.filter = name + "/+"
        self.username = name + "-worker"
        self.revision = 1
        self.workers = []
        self.paused = False

    @property
    def subscription(self):
        return "$queue/" + self.filter

    def work(self, payload):
        time.sleep(JOB_S)
        self.record(payload.decode())

    def start_worker(self, number):
        client = paho.Client(paho.CallbackAPIVersion.VERSION2,
                             f"{self.name}-v{self.revision}-{number}", protocol=self.protocol)
        client.username_pw_set(self.username)
        client.reconnect_delay_set(0.2, 0.5)
        client.on_connect = lambda *_: client.subscribe(self.subscription, 1)
        client.on_message = lambda _client, _data, message: self.work(message.payload)
        client.connect("127.0.0.1", self.deployment.any_node().mqtt, keepalive=0)
        client.loop_start()
        return client

    def stop_worker(self, client):
        client.disconnect()
        client.loop_stop()

    def start(self):
        assert not self.workers
        self.workers = [self.start_worker(number) for number in range(WORKERS)]
        self.wait_until_idle()

    def stop(self):
        self.wait_until_idle()
        self.close()
        self.wait_until_idle()

    def close(self):
        while self.workers:
            self.stop_worker(self.workers.pop())

    def wait_until_idle(self):
        """Otherwise a job would seem to take as long as the next step of the clock."""
        def is_idle():
            group = self.deployment.group(self.subscription)
            return (group.get("member_count", 0) == len(self.workers) and
                    (self.paused or not self.workers or group["unfinished"] == 0))
        wait_until(is_idle, PATIENCE_S, f"{self.subscription} has {len(self.workers)} idle workers")


class LibraryService(Service):
    """Workers that use avocet-client, in a group that is named after their revision."""
    broken = False

    @property
    def subscription(self):
        return f"$share/v{self.revision}/{self.filter}"

    def handle(self, job):
        if self.broken:
            raise avocet_client.PermanentError("no tax rate for this country")
        self.work(job.payload)

    def start_worker(self, number):
        urls = [f"mqtt://{node.host}:{node.mqtt}" for node in self.deployment.nodes]
        client = avocet_client.Client(urls, username=self.username, keep_alive="18h")
        client.work(self.filter, self.handle, group=f"v{self.revision}")
        return client

    def stop_worker(self, client):
        client.close()
