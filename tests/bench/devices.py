"""Avocet beside Mosquitto under the traffic of a device fleet."""
import loads
import mosquitto

HEAD = ["devices", *mosquitto.HEAD[1:]]


def rows(options):
    return mosquitto.rows(options, loads.DEVICES)
