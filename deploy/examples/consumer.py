#!/usr/bin/env python3
"""A member of two shared groups. It processes one message at a time and
acknowledges it when the work is done. If the program dies, its unacknowledged
messages go to another member.

    consumer.py 127.0.0.1 1883 worker-1          (python3-paho-mqtt 1.6)"""
import sys
import time

import paho.mqtt.client as mqtt

FILTERS = [("$queue/jobs", 1), ("$share/mail/orders/+", 1)]


def work(seconds):
    """Replace this. In the example, the payload is a duration in seconds."""
    time.sleep(int(seconds))


def on_connect(client, _userdata, _flags, code):
    if code != 0:
        sys.exit(mqtt.connack_string(code))
    client.subscribe(FILTERS)


def on_message(_client, _userdata, message):
    """The library acknowledges when this has returned. An exception ends the
    program, and the message is redelivered."""
    what = message.topic + " " + message.payload.decode()
    print("begin", what, flush=True)
    work(message.payload)
    print("done", what, flush=True)


host, port, name = sys.argv[1:]
client = mqtt.Client(client_id=name, clean_session=False)
client.on_connect = on_connect
client.on_message = on_message
# The keep alive must exceed the longest job: nothing is read during one.
client.connect(host, int(port), keepalive=600)
client.loop_forever()
