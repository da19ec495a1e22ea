"""A FastAPI application that three of its tests start and stop, with OpenTelemetry."""
import contextlib
import os
import queue

import fastapi
from fastapi.testclient import TestClient
from opentelemetry import propagate, trace
from opentelemetry.sdk.trace import TracerProvider

from avocet_client import AsyncClient, Client

TOPIC = os.environ["TOPIC"]
tracer = TracerProvider().get_tracer("shop")
traces = queue.Queue()


def span(job):
    return tracer.start_as_current_span(job.topic, propagate.extract(job.properties))


async def handle(job):
    traces.put(trace.get_current_span().get_span_context().trace_id)


@contextlib.asynccontextmanager
async def lifespan(app):
    await avocet.work(TOPIC, handle)
    yield
    await avocet.close()
    blocking.close()


avocet, blocking = AsyncClient(os.environ["BROKER"], around=span), Client(os.environ["BROKER"])
app = fastapi.FastAPI(lifespan=lifespan)


@app.post("/")
async def order():
    with tracer.start_as_current_span("order") as current:
        propagate.inject(properties := {})
        await avocet.enqueue(TOPIC, properties=properties)
        blocking.enqueue(TOPIC, properties=properties)
        return str(current.get_span_context().trace_id)


for _ in range(3):
    with TestClient(app) as web:
        trace_id = int(web.post("/").json())
        print([traces.get(timeout=30) == trace_id for _ in range(2)])
