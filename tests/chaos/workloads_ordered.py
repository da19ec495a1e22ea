"""Ordered groups whose members reject jobs, hang and reconnect. With small heads, the keys that
wait for a retry move to disk and back. judge_ordered.py checks the order of each key."""
from judge_ordered import key_of
from workloads import Producer
from workloads_jobs import CleanWorker, UnreliableWorker, Worker

POLICY = {"ordered": True, "ack_timeout_s": 1, "max_deliveries": 0,
          "on_reject": "retry", "retry_min_s": 1, "retry_max_s": 1}
# The two settings with which a job waits for the acknowledgement of the one before it.
GROUPS = {"$queue/w16/1/#": {**POLICY, "fair": True},
          "$queue/w16/2/#": {**POLICY, "strategy": "hash_topic", "prefetch": 1}}


class KeyedProducer(Producer):
    def produce(self):
        message = self.next_message()
        self.publish("%s/%d" % (self.topic, key_of(self.sequence)), message, self.qos)


async def ordered(load, rate=30):
    """W16. The producers use QoS 2, so that a repeated PUBLISH is not a second job."""
    for number, subscription in enumerate(GROUPS, 1):
        group = "w16g%d" % number
        members = [kind(load, "%s/%d" % (group, i), subscription, 1)
                   for i, kind in enumerate((Worker, UnreliableWorker, CleanWorker))]
        for member in members:
            member.poison_every = 0
        await load.start(members)
        producer = KeyedProducer(load, "w16-p%d" % number, "w16/%d" % number, 2, rate)
        load.expect(producer.name, group, 1, "perhaps")
        await load.start([producer])
