"""The workload that finishes a backlog with results on full disks, and checks I24: backlogs drain
while publishers are refused."""
import threading
import time

import system_modules  # noqa: F401
import mqtt
from testlib.admin_api import AdminApi
from testlib.step_case import FINISHED, RETRY_LATER, step, user_properties
from workloads_mass import PATIENCE_S, Failure, Workload, label

QUEUE, QUEUE_TOPIC = "$queue/results/jobs", "results/jobs"
JOBS, JOB_BYTES = 900, 60_000
# In turn. Together they are smaller than their jobs, and larger than the results' allowance.
RESULT_BYTES = (16, 16, 16, 30_000, 90_000)
STANDSTILL_S = 20


class Results(Workload):
    """The worker starts at the first refusal, and the fault lasts until its queue is empty. An
    offline session collects the results."""
    disk_bytes = 1 << 30

    def __init__(self, nodes, seconds):
        super().__init__(nodes, seconds)
        self.api = AdminApi(nodes)
        self.ended = threading.Event()

    def prepare(self):
        super().prepare()
        self.api.call("PUT /shared_groups/{group}", QUEUE,
                      body={"declared": True, "job_properties": True})
        self.promised = self.publish(self.payloads(JOBS, JOB_BYTES), QUEUE_TOPIC)
        self.sizes.update((job, RESULT_BYTES[int(job) % len(RESULT_BYTES)])
                          for job in self.promised)
        for node in self.nodes:
            node.wait_for_checkpoint()

    def run(self):
        try:
            self.api.wait_until_none(lambda: len(self.publish([b"1"], "results/probe", True)),
                                     "run: publishers are refused")
            self.retry(self.drain)
        finally:
            self.ended.set()

    def prolong_fault(self):
        self.ended.wait()

    def drain(self, node):
        worker = mqtt.Client(node.mqtt, "results-worker", version=5, keepalive=0, receive_max=1,
                             timeout=PATIENCE_S, host=node.host)
        worker.subscribe(QUEUE, 1)
        advanced, job = time.monotonic(), None
        while time.monotonic() - advanced < STANDSTILL_S:
            job = job or worker.message(1, ack=False)
            if job is None and self.api.get("/shared_groups/{group}", QUEUE)["unfinished"] == 0:
                worker.disconnect()
                return
            if job is not None and self.finish(worker, job):
                advanced, job = time.monotonic(), None
        raise Failure("I24: the worker finished no job for %d s" % STANDSTILL_S)

    def finish(self, worker, job):
        name = label(job.payload)
        reason = step(worker, self.topic, name.ljust(self.sizes[name], b"."),
                      job_ack=user_properties(job)["job-id"]).reason
        if reason == RETRY_LATER:
            time.sleep(0.1)
            return False
        assert reason in (0, FINISHED), reason
        worker.ack(mqtt.PUBACK, job.id)
        return True
