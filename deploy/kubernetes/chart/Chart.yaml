apiVersion: v2
name: avocet
description: A clustered MQTT broker
type: application
version: 0.9.0
appVersion: 0.9.0
