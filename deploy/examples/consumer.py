#!/usr/bin/env python3
"""A member of two shared groups. It processes one job at a time, and acknowledges
it when the work is done. If the program dies, its jobs go to another member.

While it works, it extends ack_timeout_s. On SIGTERM or SIGINT it unsubscribes,
finishes the jobs that it was sent, and exits. Declare the groups, so that they
keep their messages when the last member has unsubscribed:

    avocetctl queues set '$queue/jobs' ack_timeout_s=30
    avocetctl queues set '$share/mail/orders/+' declared=true ack_timeout_s=30
    consumer.py 127.0.0.1 1883 worker-1          (paho-mqtt 2.2)"""
import concurrent.futures
import os
import signal
import sys
import threading
import time
import traceback

import paho.mqtt.client as mqtt

FILTERS = ["$queue/jobs", "$share/mail/orders/+"]
EXTEND_INTERVAL_S = 1  # well below ack_timeout_s
STOP_SIGNALS = {signal.SIGTERM, signal.SIGINT}

worker = concurrent.futures.ThreadPoolExecutor(1)
stopping = threading.Event()
finished = threading.Event()


def work(seconds):
    """Replace this. In the example, the payload is a duration in seconds."""
    time.sleep(int(seconds))


def on_connect(client, _userdata, _flags, code, _properties):
    if code == "Server unavailable":
        return  # such as a node without a quorum; the library tries again
    if code.is_failure:
        raise ConnectionError(code)
    if not stopping.is_set():
        client.subscribe([(topic, 1) for topic in FILTERS])


def on_message(client, _userdata, message):
    """The library acknowledges when this has returned."""
    what = message.topic + " " + message.payload.decode()
    print("begin", what, flush=True)
    job = worker.submit(work, message.payload)
    while concurrent.futures.wait([job], EXTEND_INTERVAL_S).not_done:
        client.publish("$job/extend")  # empty: all jobs of this client
        client.loop_write()  # the library sends nothing during a callback
    job.result()
    print("done", what, flush=True)


def on_exception(failure):
    """Ends the program without an acknowledgement, so the job is redelivered."""
    traceback.print_exception(failure.exc_value)
    os._exit(1)


host, port, name = sys.argv[1:]
signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
threading.excepthook = on_exception
client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, name, clean_session=False)
client.on_connect = on_connect
client.on_message = on_message
# UNSUBACK follows the last job, so all jobs are acknowledged when it is read.
client.on_unsubscribe = lambda *_: client.disconnect()
client.on_disconnect = lambda *_: stopping.is_set() and finished.set()
# The keep alive must exceed the longest job: nothing is read during one.
client.connect(host, int(port), keepalive=600)
client.loop_start()

signal.sigwait(STOP_SIGNALS)
stopping.set()
if client.unsubscribe(FILTERS)[0] == mqtt.MQTT_ERR_SUCCESS:
    finished.wait()
