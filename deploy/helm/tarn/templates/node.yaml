{{- if include "tarn.enabled" . -}}
{{- $driver := include "tarn.driver" . }}
{{- include "tarn.checkEphemeral" . }}
{{- $socket := printf "%s/plugins/%s" .Values.node.kubeletDir $driver }}
# The node plugin runs wherever pods use volumes. Replacing it does not disrupt them, because mounts, iSCSI sessions and
# stage records all live on the host.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: tarn-node{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "tarn.selector" . | nindent 6 }}
      app.kubernetes.io/component: node
  # Updates do not disrupt mounts, so nodes can update in parallel. In a two-node cluster, an unready node does not
  # block the other. In a larger cluster, a broken version does not reach every node.
  updateStrategy:
    {{- with get .Values.node "updateStrategy" }}
    {{- toYaml . | nindent 4 }}
    {{- else }}
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 60%, maxSurge: 0}
    {{- end }}
  template:
    metadata: {{- include "tarn.podMetadata" (list . "node" (include "tarn.nodeConfig" .)) | nindent 6 }}
    spec:
      serviceAccountName: tarn-node{{ .Values.nameSuffix }}
      automountServiceAccountToken: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      priorityClassName: {{ .Values.node.priorityClassName | quote }}
      nodeSelector: {{- toYaml .Values.node.nodeSelector | nindent 8 }}
      {{- with get .Values.node "affinity" }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      tolerations: {{- toYaml .Values.node.tolerations | nindent 8 }}
      # NFS mounts and iSCSI sessions belong to their creator's network namespace. The abstract sockets of iscsid and
      # multipathd are also reachable only in the host's namespace.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # Before detaching a disk, tarn checks that no process on the host uses it.
      hostPID: true
      # multipath waits on a System V semaphore that the host's udev must be able to access.
      hostIPC: true
      terminationGracePeriodSeconds: 90
      containers:
      - name: tarn
        {{- include "tarn.imageFields" . | nindent 8 }}
        args:
        - serve
        - --log-format=json
        {{- with .Values.ephemeral }}
        {{- if .pool }}
        # The pool for ephemeral volumes on the storage host. Pods cannot override it.
        - --ephemeral-pool={{ .pool }}
        - --ephemeral-max-bytes={{ .maxBytes }}
        - --ephemeral-max-volumes={{ .maxVolumes }}
        # The socket of the controller on the same host. This is a host path, because tarn connects after the chroot.
        - --controller-endpoint=unix:///run/tarn{{ $.Values.nameSuffix }}/csi.sock
        {{- end }}
        {{- end }}
        env:
        - name: DRIVER_NAME
          value: {{ $driver }}
        - name: NODE_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - name: NODE_KEY_FILE
          value: {{ ternary "/host/var/lib/tarn/node.key" "/etc/tarn/key/$(NODE_NAME)" .Values.chap.nodeKeyOnHost }}
        # These settings are variables instead of flags, so that commands in the container inherit them.
        - name: TARN_CONFIG
          value: /etc/tarn/config/node.yaml
        - name: TARN_MODE
          value: node
        - name: TARN_DRIVER_NAME
          value: $(DRIVER_NAME)
        - name: TARN_HOST_ROOT
          value: /host
        - name: TARN_ENDPOINT
          value: {{ printf "unix://%s/plugins/$(DRIVER_NAME)/csi.sock" .Values.node.kubeletDir | quote }}
        - name: TARN_NODE_NAME
          value: $(NODE_NAME)
        - name: TARN_NODE_KEY_FILE
          value: $(NODE_KEY_FILE)
        - name: TARN_KEY_SERVICE_DIR
          value: /etc/tarn/key-service
        {{- if .Values.metrics.enabled }}
        - name: TARN_HTTP_ADDRESS
          value: ":{{ .Values.ports.nodeMetrics }}"
        {{- end }}
        {{- include "tarn.extraEnv" (list .Values "node") | nindent 8 }}
        {{- if .Values.metrics.enabled }}
        ports:
        - {name: metrics, containerPort: {{ .Values.ports.nodeMetrics }}, protocol: TCP}
        {{- end }}
        securityContext:
          # Required for bidirectional mount propagation and the host's disks. See docs/security.md.
          privileged: true
          readOnlyRootFilesystem: true
          runAsUser: 0
        # There is no liveness probe, because a restart cannot fix host problems such as a stopped iscsid.
        readinessProbe:
          httpGet: {host: 127.0.0.1, port: {{ .Values.ports.node }}, path: /healthz, scheme: HTTP}
          initialDelaySeconds: 2
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        # There is no memory limit, because it would also apply to fsck of a large disk.
        resources: {{- toYaml .Values.node.resources | nindent 10 }}
        volumeMounts:
        # Includes the kubelet's directory.
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: key-service, mountPath: /etc/tarn/key-service, readOnly: true}
        {{- if not .Values.chap.nodeKeyOnHost }}
        - {name: key, mountPath: /etc/tarn/key, readOnly: true}
        {{- end }}
      - name: node-driver-registrar
        image: {{ include "tarn.sidecarImage" (list .Values "registrar") }}
        args:
        - --csi-address=/csi/csi.sock
        - {{ printf "--kubelet-registration-path=%s/plugins/$(DRIVER_NAME)/csi.sock" .Values.node.kubeletDir | quote }}
        - --http-endpoint=127.0.0.1:{{ .Values.ports.registrar }}
        {{- range get .Values.sidecarArgs "registrar" | default list }}
        - {{ quote . }}
        {{- end }}
        env:
        - name: DRIVER_NAME
          value: {{ $driver }}
        securityContext: {{- include "tarn.unprivileged" .Values | nindent 10 }}
        # Checks that the registration socket for the kubelet still exists.
        livenessProbe:
          httpGet: {host: 127.0.0.1, port: {{ .Values.ports.registrar }}, path: /healthz, scheme: HTTP}
          initialDelaySeconds: 10
          periodSeconds: 20
          timeoutSeconds: 5
          failureThreshold: 3
        resources: {{- toYaml .Values.node.sidecarResources | nindent 10 }}
        volumeMounts:
        - {name: socket, mountPath: /csi}
        - {name: registration, mountPath: /registration}
      - name: liveness-probe
        image: {{ include "tarn.sidecarImage" (list .Values "livenessProbe") }}
        args:
        - --csi-address=/csi/csi.sock
        - --http-endpoint=127.0.0.1:{{ .Values.ports.node }}
        - --probe-timeout=4s
        {{- range get .Values.sidecarArgs "livenessProbe" | default list }}
        - {{ quote . }}
        {{- end }}
        securityContext: {{- include "tarn.unprivileged" .Values | nindent 10 }}
        resources: {{- toYaml .Values.node.sidecarResources | nindent 10 }}
        volumeMounts:
        - {name: socket, mountPath: /csi}
      volumes:
      - name: host
        hostPath: {path: /, type: Directory}
      - name: socket
        hostPath: {path: {{ quote $socket }}, type: DirectoryOrCreate}
      - name: registration
        hostPath: {path: {{ print .Values.node.kubeletDir "/plugins_registry" | quote }}, type: Directory}
      {{- include "tarn.keyServiceVolume" .Values | nindent 6 }}
      - name: config
        configMap: {name: tarn-node{{ .Values.nameSuffix }}}
      {{- if not .Values.chap.nodeKeyOnHost }}
      # Keys that an administrator created, by node name. A node uses its entry until it has fetched a key.
      - name: key
        secret: {secretName: {{ .Values.chap.nodeKeysSecret | quote }}, optional: true, defaultMode: 0400}
      {{- end }}
{{- end }}
