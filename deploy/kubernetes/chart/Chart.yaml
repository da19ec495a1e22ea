apiVersion: v2
name: avocet
description: A clustered MQTT broker
type: application
version: 0.10.0
appVersion: 0.10.0
