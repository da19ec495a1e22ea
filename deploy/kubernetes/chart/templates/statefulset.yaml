apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {app: {{ .Release.Name }}}
  {{- if eq (include "avocet.guarded" .) "true" }}
  annotations: {avocet/pods: "{{ include "avocet.pods" . }}"}
  {{- end }}
spec:
  serviceName: {{ .Release.Name }}-nodes
  replicas: {{ include "avocet.pods" . }}
  # Pods start together to form a quorum. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: {{ .Release.Name }}}
  template:
    metadata:
      labels: {{ merge (dict "app" .Release.Name) .Values.podLabels | toJson }}
      annotations:
        # A changed configuration restarts the pods, one at a time.
        checksum/config: {{ include "avocet.settings" . | sha256sum }}
        kubectl.kubernetes.io/default-container: avocet
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      terminationGracePeriodSeconds: 120
      {{- include "avocet.pod" . | nindent 6 }}
      affinity:
        {{- with .Values.nodeAffinity }}
        nodeAffinity: {{ toJson . }}
        {{- end }}
        podAntiAffinity:
          {{- if eq .Values.spread.hosts "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: {{ .Release.Name }}}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app: {{ .Release.Name }}}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {app: {{ .Release.Name }}}
      initContainers:
        - name: copy-secret
          command: [sh, /etc/avocet/secrets.sh]
          {{- include "avocet.secretsContainer" . | nindent 10 }}
      containers:
        - name: avocet
          command: [sh, /etc/avocet/start.sh]
          {{- include "avocet.container" . | nindent 10 }}
          env:
            {{- include "avocet.controlEnvironment" . | nindent 12 }}
            - {name: AVOCET_PEER_DOMAIN, value: {{ .Release.Name }}-nodes}
            - {name: AVOCET_SETTINGS, value: {{ include "avocet.settings" . | sha256sum | quote }}}
          ports:
            {{- range include "avocet.listeners" . | fromJsonArray }}
            - {name: {{ .name }}, containerPort: {{ .containerPort }}}
            {{- end }}
            - {name: http, containerPort: 18083}
            - {name: peers, containerPort: 7880}
          # A node that has no quorum or is evacuated is not ready. It stays live: a restart
          # would not bring a quorum, and would end the evacuation.
          readinessProbe:
            httpGet: {path: "/status?connected=true", port: http, scheme: HTTPS}
            periodSeconds: 5
            timeoutSeconds: 3
          # It fails only if the port is open and gives no answer, twice for a minute. The port is
          # closed while the node loads its data, however long that takes. The answer is a 404,
          # which does not need the cluster thread.
          livenessProbe:
            exec:
              command:
                - sh
                - -c
                - >-
                  . /etc/avocet/identity.sh; in_maintenance && exit;
                  printf 'HEAD /alive HTTP/1.0\r\n\r\n' |
                  timeout 60 openssl s_client -quiet -connect 127.0.0.1:18083 >/dev/null 2>&1;
                  [ $? -ne 124 ] || { echo the broker does not answer; exit 1; }
            periodSeconds: 20
            timeoutSeconds: 70
            failureThreshold: 2
            terminationGracePeriodSeconds: 15
          lifecycle:
            preStop:
              exec:
                # Gives the Service time to stop routing to this pod. On SIGTERM
                # the node transfers leadership and disconnects its clients.
                command: [sleep, "5"]
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/avocet}
            - {name: config, mountPath: /etc/avocet}
            - {name: started, mountPath: /mnt/started}
            - {name: own-secret, mountPath: /run/secrets/avocet, readOnly: true}
            {{- if .Values.tlsSecret }}
            - {name: tls, mountPath: /run/secrets/tls, readOnly: true}
            {{- end }}
            {{- if .Values.sinkSecret }}
            - {name: sinks, mountPath: /run/secrets/sinks, readOnly: true}
            {{- end }}
        - name: watch-secret
          command: [sh, /etc/avocet/secrets.sh, watch]
          {{- include "avocet.secretsContainer" . | nindent 10 }}
      volumes:
        - name: config
          configMap: {name: {{ .Release.Name }}}
        - name: started
          emptyDir: {}
        - name: secret
          secret: {secretName: {{ quote .Values.secret }}, defaultMode: 0440}
        - name: own-secret
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.sinkSecret }}
        - name: sinks
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- if .Values.storageClass }}
        storageClassName: {{ .Values.storageClass }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.storage }}}}
