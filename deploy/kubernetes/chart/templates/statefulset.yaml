apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ .Values.nodes }}
  # Pods start together to form a quorum. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: {{ .Release.Name }}}
  template:
    metadata:
      labels: {app: {{ .Release.Name }}}
      # A changed configuration restarts the pods, one at a time.
      annotations:
        checksum/config: {{ include "avocet.settings" . | sha256sum }}
    spec:
      terminationGracePeriodSeconds: 120
      securityContext:
        {{- include "avocet.podSecurity" . | nindent 8 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app: {{ .Release.Name }}}
      containers:
        - name: avocet
          image: {{ .Values.image }}
          command: [sh, /etc/avocet/start.sh]
          env:
            {{- include "avocet.controlEnvironment" . | nindent 12 }}
            - {name: AVOCET_PEER_DOMAIN, value: {{ .Release.Name }}-nodes}
          ports:
            - {name: mqtt, containerPort: 1883}
            - {name: http, containerPort: 18083}
            - {name: peers, containerPort: 7880}
          # A node without quorum is not ready. It stays live: a restart would not help.
          readinessProbe:
            httpGet: {path: /status, port: http, scheme: HTTPS}
            periodSeconds: 5
          livenessProbe:
            tcpSocket: {port: http}
            periodSeconds: 20
            failureThreshold: 6
          # A large store takes time to load.
          startupProbe:
            tcpSocket: {port: http}
            periodSeconds: 5
            failureThreshold: 120
          lifecycle:
            preStop:
              exec:
                # Gives the Service time to stop routing to this pod. On SIGTERM
                # the node transfers leadership and disconnects its clients.
                command: [sleep, "5"]
          securityContext:
            {{- include "avocet.containerSecurity" . | nindent 12 }}
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/avocet}
            - {name: config, mountPath: /etc/avocet}
            - {name: secret, mountPath: /run/secrets/avocet}
      volumes:
        - name: config
          configMap: {name: {{ .Release.Name }}}
        - name: secret
          secret: {secretName: {{ .Values.secret }}, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- if .Values.storageClass }}
        storageClassName: {{ .Values.storageClass }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage }}}}
