"""Sinks and streams."""
from actions import action
from model import DEAD, Group, Sink, Stream
from world import AREAS
from testlib.ending import GROUP

SINK = "/sinks/{name}"
STREAM = "/stream/{name}"
SINK_FIELDS = {
    "batch_interval_ms": (20,), "batch_size": (1, 3), "max_attempts": (2,), "ordered": (True,),
    "paused": (False, True), "retry_min_ms": (20,), "tenant": ("shop",),
    "where": (["topic.2 != none"],),
}
STATUSES = ((200,), (200, 200, 400), (200, 200, 500), (200, 200, 200, 400, 429, 500), (503,))


def define_sink(world, sink, fields):
    sink.paused_after = None
    sink.buries_unseen |= "max_attempts" in fields
    world.api.call("PUT " + SINK, sink.sink_name, body={
        "type": "http", "filter": sink.filter, "retry_max_ms": 500,
        "url": world.service.server.url("/" + sink.sink_name), **fields})
    sink.exists = True


@action(4, "PUT " + SINK)
def set_sink(world):
    sink = world.pick(s for s in world.sinks.values() if s.stream is None or s.stream.exists)
    if sink is None or world.chance(0.3):
        stream = world.pick(s for s in world.receivers(Stream) if s.exists and world.chance(0.3))
        area = stream.area if stream else world.pick((*AREAS, DEAD))
        sink = Sink(world.model, world.new_name("sink"),
                    f"$stream/{stream.name}" if stream else f"{area}/#", area, world.chance(0.6))
        sink.stream = stream
        world.sinks[sink.sink_name] = sink
    world.service.statuses[sink.sink_name] = world.pick(STATUSES)
    define_sink(world, sink, {field: world.pick(values) for field, values in SINK_FIELDS.items()
                              if world.chance(0.3)})


@action(3, f"POST {SINK}/pause", f"POST {SINK}/resume", f"POST {SINK}/test")
def control_sink(world):
    if sink := world.pick(s for s in world.sinks.values() if s.exists):
        sink.paused_after = None
        world.api.call(f"POST {SINK}/{world.pick(('pause', 'resume', 'test'))}", sink.sink_name)


@action(1, "DELETE " + SINK)
def delete_sink(world):
    if sink := world.pick(s for s in world.sinks.values() if s.exists):
        world.api.call("DELETE " + SINK, sink.sink_name)
        sink.exists, sink.buries_unseen = False, True
        if sink.stream:
            sink.excuse()


def create_stream(world, stream):
    stream.is_short |= "max_queue_disk" in world.tight_options
    world.api.call("POST /streams", body={
        "name": stream.name, "topic_filter": stream.area + "/#",
        "limits": {"max_shard_message_bytes": "16KiB" if stream.is_short else "16MiB"}})
    stream.exists = True


@action(1, "POST /streams")
def add_stream(world):
    create_stream(world, Stream(world.model, world.new_name("s"), world.pick(AREAS),
                                world.chance(0.5)))


@action(1, "PUT " + STREAM)
def shorten_stream(world):
    if stream := world.pick(s for s in world.receivers(Stream) if s.exists and not s.protected):
        stream.is_short = True
        world.api.call("PUT " + STREAM, stream.name, body=world.pick((
            {"data_retention_period": "1s"}, {"limits": {"max_shard_message_bytes": 8192}})))


@action(1, "DELETE " + STREAM)
def delete_stream(world):
    if stream := world.pick(s for s in world.receivers(Stream) if s.exists and not s.protected):
        stream.exists, stream.is_short = False, True
        for consumer in world.consumers:
            for receiver in [r for r in consumer.wanted if r.stream is stream]:
                consumer.leave(receiver)
        world.api.call("DELETE " + STREAM, stream.name)
        if world.chance(0.5):
            create_stream(world, stream)


@action(2, f"POST {GROUP}/seek")
def seek(world):
    if reader := world.pick(g for g in world.receivers(Group, Sink) if g.stream):
        offset = "earliest" if reader.protected else world.pick(("earliest", "latest", "-2s"))
        world.api.call(f"POST {GROUP}/seek", reader.name, body={"offset": offset},
                       allow=(404, 409))
        if offset != "earliest":
            reader.excuse()
