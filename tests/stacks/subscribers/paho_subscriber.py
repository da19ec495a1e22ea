"""Subscribers on Paho for Python. test_outages.py describes the arguments."""
import pathlib
import signal
import sys

import paho.mqtt.client as paho


def start(name, version, kind, port):
    clean = None if version == "5" else kind != "session"
    client = paho.Client(paho.CallbackAPIVersion.VERSION2, name, clean, protocol=int(version))
    if kind == "will":
        client.will_set("gone", name)
    client.on_connect = lambda *_: client.subscribe("orders/#", 1)
    client.on_message = lambda _, __, message: pathlib.Path(name).write_bytes(message.payload)
    client.connect("127.0.0.1", int(port))
    client.loop_start()


for argument in sys.argv[1:]:
    start(*argument.split(","))
signal.pause()
