# A Rancher Octopus device that reports its state over MQTT. The "mqtt" section is
# the same for every adaptor. docs/guides/mqtt-libraries.md shows how to create the secret.
apiVersion: edge.cattle.io/v1alpha1
kind: DeviceLink
metadata:
  name: living-room-fan
spec:
  adaptor:
    node: edge-worker
    name: adaptors.edge.cattle.io/dummy
  model:
    apiVersion: devices.edge.cattle.io/v1alpha1
    kind: DummySpecialDevice
  references:
    - name: mqtt
      secret: {name: mqtt}
  template:
    metadata:
      labels: {device: living-room-fan}
    spec:
      extension:
        mqtt:
          client: # the client id is octopus-UID
            server: tls://mqtt.example.org:8883
            protocolVersion: 4
            cleanSession: true
            basicAuth:
              usernameRef: {name: mqtt, item: username}
              passwordRef: {name: mqtt, item: password}
            tlsConfig:
              caFilePEMRef: {name: mqtt, item: ca.crt}
              certFilePEMRef: {name: mqtt, item: client.crt}
              keyFilePEMRef: {name: mqtt, item: client.key}
          message:
            topic: devices/:namespace/:name/state
            qos: 1
            retained: true
      protocol:
        location: living_room
      gear: slow
      "on": true
