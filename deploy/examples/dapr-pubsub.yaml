# A Dapr pub/sub component. The type is pubsub.mqtt in older Dapr
# releases. docs/guides/mqtt-libraries.md shows how to create the secret "mqtt".
#
# Subscribe to a $share group. A failed message is retried after 30 minutes, or
# sooner with this policy:
#
#   avocetctl queues set '$share/billing/orders/new' ack_timeout_s=60
#
# After a reconnect, Dapr calls the handler twice for each message: see
# docs/guides/mqtt-libraries.md.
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
    # Keep this, also in a StatefulSet. A persistent session gets its messages
    # before Dapr has subscribed again, and Dapr never acknowledges those.
    - name: cleanSession
      value: "true"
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
