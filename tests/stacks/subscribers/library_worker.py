"""Workers on clients/python. test_outages.py describes the arguments."""
import pathlib
import signal
import sys

from avocet_client import Client


def start(name, _version, _kind, *ports):
    client = Client([f"mqtt://127.0.0.1:{port}" for port in ports])
    client.work("orders/#", lambda job: pathlib.Path(name).write_bytes(job.payload), group=name)
    return client


clients = [start(*argument.split(",")) for argument in sys.argv[1:]]
signal.pause()
