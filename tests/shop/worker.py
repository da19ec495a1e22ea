"""The shop's worker as a newcomer writes it: a clean session, a random id, no error handling.

    worker.py PORT PROTOCOL QOS SUBSCRIPTION LEDGER"""
import sys
import time
import uuid

import paho.mqtt.client as mqtt

port, protocol, qos, subscription, ledger = sys.argv[1:]


def on_message(client, userdata, message):
    _, order, event = message.topic.split("/")
    number = int(order)
    time.sleep(0.05)
    with open(ledger, "a") as file:
        file.write(f"{number} {event}\n")


client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, uuid.uuid4().hex, protocol=int(protocol))
client.on_connect = lambda *_: client.subscribe(subscription, int(qos))
client.on_message = on_message
client.connect("127.0.0.1", int(port))
client.loop_forever()
