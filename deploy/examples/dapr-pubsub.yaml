# A Dapr pub/sub component. The type is pubsub.mqtt in older Dapr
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
    # The client id. Each replica needs its own, or they take over each other's
    # session.
    - name: consumerID
      value: "{podName}"
    # A persistent session suits a StatefulSet, whose pod names are stable. For
    # other workloads use "true" and declare the group.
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
