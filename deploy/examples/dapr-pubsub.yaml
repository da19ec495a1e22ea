# Dapr's publish and subscribe over MQTT. Also for type pubsub.mqtt, of older
# releases. docs/clients.md shows how to create the secret "mqtt".
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  name: orders
spec:
  type: pubsub.mqtt3
  version: v1
  metadata:
    - name: url # ssl://USER:PASSWORD@mqtt.example.org:8883
      secretKeyRef: {name: mqtt, key: url}
    # The client id. Replicas of one name would take the connection from one
    # another: each needs its own.
    - name: consumerID
      value: "{podName}"
    # What comes while the program is away waits for it. That is right for a
    # StatefulSet, whose names come again; elsewhere say "true".
    - name: cleanSession
      value: "false"
    - name: qos
      value: "1"
    - name: retain
      value: "false"
    - name: caCert
      secretKeyRef: {name: mqtt, key: ca.crt}
    - name: clientCert
      secretKeyRef: {name: mqtt, key: client.crt}
    - name: clientKey
      secretKeyRef: {name: mqtt, key: client.key}
