"""Workers that take time for a job, each on a thread of its own."""
import threading
import time

import mqtt


class Worker(threading.Thread):
    """Runs one job at a time for `job_s` seconds and then acknowledges it, like a handler in
    Paho's network loop. It reconnects when the broker closes the connection. `runs` lists the
    payloads of the jobs that it has started."""

    def __init__(self, port, client_id, filters, job_s=0, **options):
        super().__init__(daemon=True)
        self.port, self.client_id, self.filters = port, client_id, filters
        self.job_s, self.options = job_s, options
        self.runs = []
        self.connections = 0
        self.stopping = threading.Event()
        self.connect()
        self.start()

    def connect(self):
        self.client = mqtt.Client(self.port, self.client_id, **self.options)
        self.connections += 1
        if not self.client.connack.present:
            assert max(self.client.subscribe(self.filters, 1)) < 0x80

    def handle(self, job):
        self.stopping.wait(self.job_s(job) if callable(self.job_s) else self.job_s)
        self.client.ack(mqtt.PUBACK, job.id)

    def run(self):
        while not self.stopping.is_set():
            try:
                early = self.client.early
                packet = early.pop(0) if early else self.client.receive(0.05)
                if packet is not None and packet.kind == mqtt.PUBLISH:
                    self.runs.append(packet.payload)
                    self.handle(packet)
            except mqtt.Closed:
                self.client.close()
                self.connect()

    def stop(self):
        self.stopping.set()
        self.join(10)
        self.client.close()


class InOrderWorker(Worker):
    """HiveMQ's client with manual acknowledgement. The handler never acknowledges a job that
    begins with "bad". The library then withholds all later acknowledgements, until the application
    releases its open messages after a disconnect."""

    def connect(self):
        self.blocked = False
        super().connect()

    def handle(self, job):
        self.blocked |= job.payload.startswith(b"bad")
        if not self.blocked:
            super().handle(job)


class BatchWorker(Worker):
    """Acknowledges only when it has `size` jobs."""

    def __init__(self, port, client_id, filters, size):
        self.size, self.batch = size, []
        super().__init__(port, client_id, filters)

    def handle(self, job):
        self.batch.append(job.id)
        if len(self.batch) == self.size:
            while self.batch:
                self.client.ack(mqtt.PUBACK, self.batch.pop(0))


def all_runs(workers):
    return [payload for worker in workers for payload in list(worker.runs)]


def seconds_until(condition, limit_s):
    """How long it took for the condition to hold; `limit_s` if it never did."""
    start = time.monotonic()
    while not condition() and time.monotonic() < start + limit_s:
        time.sleep(0.02)
    return min(time.monotonic() - start, limit_s)
