#!/usr/bin/env python3
"""A line-driven MQTT client on Paho for Python.

    client_paho.py URL[,URL...] [--version 3.1|3.1.1|5] [--id ID]
        [--clean no] [--user NAME --password WORD] [--ca FILE]
        [--cert FILE --key FILE]
        [--will-topic TOPIC --will-message TEXT --will-qos QOS]

URLs: mqtt:// tcp:// mqtts:// ssl:// tls:// ws:// wss://. When the connection
is lost it goes on with the next URL. README.md has the lines that it reads
and writes.
"""
import os
import sys
import threading
from urllib.parse import urlsplit

import paho.mqtt.client as paho
from paho.mqtt.properties import Properties
from paho.mqtt.packettypes import PacketTypes

VERSIONS = {"3.1": paho.MQTTv31, "3.1.1": paho.MQTTv311, "5": paho.MQTTv5}


def say(*words):
    """Several threads speak: a line is one write."""
    sys.stdout.write(" ".join(str(word) for word in words) + "\n")
    sys.stdout.flush()


def refused(*why):
    say("refused", *why)
    os._exit(1)


class Client:
    def __init__(self, urls, options):
        self.urls = [urlsplit(url) for url in urls.split(",")]
        self.version = VERSIONS[options.get("version", "3.1.1")]
        self.keep = options.get("clean") == "no"
        self.waiting = {}  # what is said when the packet id is acknowledged
        self.lock = threading.Lock()
        self.ever = False  # connected
        first = self.urls[0]
        how = {"client_id": options.get("id", ""), "protocol": self.version}
        if first.scheme in ("ws", "wss"):
            how["transport"] = "websockets"
        if self.version != paho.MQTTv5:
            how["clean_session"] = not self.keep
        self.mqtt = paho.Client(paho.CallbackAPIVersion.VERSION2, **how)
        if how.get("transport"):
            self.mqtt.ws_set_options(path=first.path or "/mqtt")
        if first.scheme in ("mqtts", "ssl", "tls", "wss"):
            self.mqtt.tls_set(options.get("ca"), options.get("cert"),
                              options.get("key"))
        if "user" in options:
            self.mqtt.username_pw_set(options["user"], options.get("password"))
        if "will-topic" in options:
            self.mqtt.will_set(options["will-topic"], options["will-message"],
                               int(options.get("will-qos", 0)))
        self.mqtt.reconnect_delay_set(1, 1)
        self.mqtt.on_connect = self.on_connect
        self.mqtt.on_connect_fail = self.on_connect_fail
        self.mqtt.on_disconnect = self.on_disconnect
        self.mqtt.on_message = self.on_message
        self.mqtt.on_publish = self.on_publish
        self.mqtt.on_subscribe = self.on_subscribe

    def connect(self):
        """Sets where the network thread connects to; it starts at once, and
        again one second after a loss."""
        url = self.urls[0]
        extra = {}
        if self.version == paho.MQTTv5:
            extra["clean_start"] = not self.keep
            if self.keep:
                extra["properties"] = Properties(PacketTypes.CONNECT)
                extra["properties"].SessionExpiryInterval = 3600
        self.mqtt.connect_async(url.hostname, url.port, keepalive=30, **extra)

    def run(self):
        self.connect()
        self.mqtt.loop_start()
        for line in sys.stdin:
            words = line.rstrip("\n").split(" ", 4)
            if words[0] == "subscribe":
                self.then("subscribed",
                          self.mqtt.subscribe(words[1], int(words[2]))[1])
            elif words[0] == "publish":
                self.publish(*words[1:])
            elif words[0] == "disconnect":
                break
        self.mqtt.disconnect()
        self.mqtt.loop_stop()

    def publish(self, topic, qos, retain, payload):
        info = self.mqtt.publish(topic, payload, int(qos), retain == "1")
        self.then("published", info.mid)

    def then(self, word, mid):
        """Says the word when the packet is acknowledged, which may have been
        before we learned its id."""
        with self.lock:
            early = self.waiting.pop((word, mid), None)
            if early is None:
                self.waiting[word, mid] = True
                return
        say(word, *early)

    def acknowledged(self, word, mid, *result):
        with self.lock:
            if self.waiting.pop((word, mid), None) is None:
                self.waiting[word, mid] = result
                return
        say(word, *result)

    def on_connect(self, mqtt, userdata, flags, code, properties):
        if code != 0:
            refused(code)
        say("connected", int(flags.session_present))
        self.ever = True

    def on_connect_fail(self, mqtt, userdata):
        if not self.ever:
            refused(sys.exc_info()[1])
        self.next_url()

    def on_disconnect(self, mqtt, userdata, flags, code, properties):
        if not self.ever:  # how Paho reports a TLS alert after the handshake
            refused("closed")
        if not code.is_failure and not flags.is_disconnect_packet_from_server:
            say("disconnected")
            return
        say("lost", code)
        self.next_url()

    def next_url(self):
        self.urls = self.urls[1:] + self.urls[:1]
        self.connect()

    def on_message(self, mqtt, userdata, message):
        say("message", message.topic, message.qos, int(message.retain),
            message.payload.decode())

    def on_publish(self, mqtt, userdata, mid, code, properties):
        self.acknowledged("published", mid)

    def on_subscribe(self, mqtt, userdata, mid, granted, properties):
        self.acknowledged("subscribed", mid, *(g.value for g in granted))


if __name__ == "__main__":
    # What TLS refuses after its handshake ends the library's thread.
    threading.excepthook = lambda args: refused(args.exc_value)
    names = (name[2:] for name in sys.argv[2::2])
    Client(sys.argv[1], dict(zip(names, sys.argv[3::2]))).run()
