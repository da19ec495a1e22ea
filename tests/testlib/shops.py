"""Three shops that use only what the README shows. Each writes "ORDER EVENT" lines to a ledger."""
import itertools
import json
import pathlib
import subprocess
import sys
import threading
import time
import urllib.parse
import uuid

import paho.mqtt.client as paho
import requests
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

from harness import PASSWORD, free_ports, wait_until
from webserver import WebServer
from testlib.shop_case import PATIENCE_S

WORKER = pathlib.Path(__file__).parents[1] / "shop/worker.py"
WORKERS = 3


class Shop:
    qos = 1

    def __init__(self, cluster):
        self.cluster = cluster
        self.ledger = pathlib.Path(cluster.dir, "ledger")
        self.ledger.touch()
        self.turns = itertools.count()

    def node(self):
        """What a load balancer would choose."""
        nodes = [node for node in self.cluster.nodes if node.alive()] or self.cluster.nodes
        return nodes[next(self.turns) % len(nodes)]

    def group(self, suffix=""):
        status, body = self.node().api(
            "/api/v5/shared_groups/" + urllib.parse.quote(self.subscription, safe="") + suffix)
        return body if status == 200 else {}

    def events(self):
        return [tuple(line.split()) for line in self.ledger.read_text().splitlines()]


class PahoShop(Shop):
    """MQTT 5.0 at QoS 1. A supervisor restarts the workers that exit."""
    protocol = paho.MQTTv5
    subscription = "$queue/orders/+/+"

    def __enter__(self):
        self.client = paho.Client(paho.CallbackAPIVersion.VERSION2, uuid.uuid4().hex,
                                  protocol=self.protocol)
        self.client.connect("127.0.0.1", self.node().mqtt)
        self.client.loop_start()
        self.start_workers()
        return self

    def __exit__(self, *exception):
        self.stop_workers()
        self.client.disconnect()
        self.client.loop_stop()

    def spawn(self):
        return subprocess.Popen(
            [sys.executable, WORKER, str(self.node().mqtt), str(self.protocol), str(self.qos),
             self.subscription, self.ledger], stderr=subprocess.DEVNULL)

    def supervise(self):
        while not self.stopping.wait(0.2):
            self.workers = [w if w.poll() is None else self.spawn() for w in self.workers]

    def start_workers(self):
        self.workers = [self.spawn() for _ in range(WORKERS)]
        self.stopping = threading.Event()
        self.supervisor = threading.Thread(target=self.supervise)
        self.supervisor.start()

    def wait_for_workers(self):
        wait_until(lambda: self.group().get("member_count") == WORKERS, PATIENCE_S, "the workers")

    def stop_workers(self):
        self.stopping.set()
        self.supervisor.join()
        for worker in self.workers:
            worker.terminate()
        for worker in self.workers:
            worker.wait()

    def kill_a_worker(self):
        self.workers[0].kill()

    def publish(self, topic, payload, **user_properties):
        properties = None
        if user_properties:
            properties = Properties(PacketTypes.PUBLISH)
            properties.UserProperty = [(name.replace("_", "-"), value)
                                       for name, value in user_properties.items()]
        wait_until(self.client.socket, PATIENCE_S, "the shop is connected")
        sent = self.client.publish(topic, payload, self.qos, properties=properties)
        sent.wait_for_publish(PATIENCE_S)
        assert sent.is_published(), topic

    def order(self, order, delay_s):
        self.publish(f"$delayed/{delay_s};id=order-{order};once/orders/{order}/close", "not paid")

    def pay(self, order):
        self.publish(f"orders/{order}/paid", "paid", dedup_id=f"payment-{order}",
                     delayed_cancel=f"order-{order}")


class SharedShop(PahoShop):
    """The same with a standard shared subscription."""
    subscription = "$share/shop/orders/+/+"


class OldProtocolShop(PahoShop):
    """MQTT 3.1.1 at QoS 2. It has no steps, so a payment takes two messages."""
    protocol = paho.MQTTv311
    qos = 2

    def pay(self, order):
        self.publish(f"$delayed/0;id=order-{order}/orders/{order}/close", "")
        self.publish(f"orders/{order}/paid", "paid")


class WebShop(Shop):
    """No MQTT client: it calls the HTTP API, and a sink calls it."""
    subscription = "$share/$sink.shop/orders/+/+"

    def __enter__(self):
        self.port, = free_ports(1)
        self.start_workers()
        self.login = ("admin", PASSWORD)
        self.request("PUT", "sinks/shop", type="http", filter="orders/+/+",
                     url=self.service.url("/events")).raise_for_status()
        key = self.request("POST", "api_key", name="shop", role="publisher").json()
        self.login = ("shop", key["api_secret"])
        return self

    def __exit__(self, *exception):
        self.stop_workers()

    def record(self, order, event):
        with self.ledger.open("a") as file:
            file.write(f"{int(order)} {event}\n")

    def on_event(self, request):
        time.sleep(0.05)
        try:
            self.record(*json.loads(request.body)["topic"].split("/")[1:])
        except ValueError:
            return 500, b""  # as a web framework does
        return 200, b""

    def start_workers(self):
        self.service = WebServer(self.on_event, self.port)

    def wait_for_workers(self):
        wait_until(self.group, PATIENCE_S, "the sink")

    def stop_workers(self):
        self.service.stop()

    def kill_a_worker(self):
        self.stop_workers()
        self.start_workers()

    def request(self, method, path, **body):
        def attempt():
            try:
                response = requests.request(
                    method, f"http://127.0.0.1:{self.node().http}/api/v5/{path}", json=body,
                    auth=self.login, timeout=PATIENCE_S)
            except requests.ConnectionError:
                return []
            return [response] if response.status_code < 500 else []
        return wait_until(attempt, PATIENCE_S, path)[0]

    def order(self, order, delay_s):
        self.request("PUT", f"mqtt/delayed/names/order-{order}", topic=f"orders/{order}/close",
                     payload="not paid", delay_s=delay_s, once=True).raise_for_status()

    def pay(self, order):
        response = self.request("POST", "publish", topic=f"orders/{order}/paid", payload="paid",
                                qos=1, dedup_id=f"payment-{order}", delayed_cancel=f"order-{order}")
        if response.status_code == 409:
            self.record(order, "refund")
        else:
            response.raise_for_status()
