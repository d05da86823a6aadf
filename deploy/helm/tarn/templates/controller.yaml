{{- if include "tarn.enabled" . -}}
{{- if .Values.controller.enabled }}
{{- $isLocalOnly := get .Values.controllerConfig "localOnly" }}
{{- if and $isLocalOnly (not .Values.pools) }}
{{- fail "localOnly needs the machine's Node and its ZFS pool: set hosts, such as [{name: storage-1, pools: [{name: tank}]}]" }}
{{- else if not .Values.pools }}
{{- fail "pools is empty: set hosts, or add at least one pool, such as {name: tank, parent: tank/csi, addresses: [192.0.2.10]}" }}
{{- end }}
{{- include "tarn.checkStorageHostLabel" . }}
{{- $hasSidecars := not .Values.router.enabled }}
# The controller runs on the storage host. A StatefulSet never runs two copies of a pod, so it needs no leader election.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn-controller{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  # Older Kubernetes versions require this field. The Service does not need to exist.
  serviceName: tarn-controller
  replicas: {{ len .Values.controller.nodeNames | max 1 }}
  updateStrategy: {{ get .Values.controller "updateStrategy" | default (dict "type" "RollingUpdate") | toJson }}
  # The default, OrderedReady, never replaces an unready pod, even after its spec is fixed.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "tarn.selector" . | nindent 6 }}
      app.kubernetes.io/component: controller
  template:
    metadata: {{- include "tarn.podMetadata" (list . "controller" (include "tarn.controllerConfig" .)) | nindent 6 }}
    spec:
      serviceAccountName: tarn-controller{{ .Values.nameSuffix }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      priorityClassName: {{ .Values.controller.priorityClassName | quote }}
      nodeSelector: {{- include "tarn.storageHostSelector" . | nindent 8 }}
      {{- with include "tarn.controllerAffinity" . }}
      affinity: {{- . | nindent 8 }}
      {{- end }}
      tolerations: {{- toYaml .Values.controller.tolerations | nindent 8 }}
      # LIO's portals and the NFS server's caches belong to the network namespace of the calling process.
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      # Tarn looks up child processes in the host's /proc to kill them, so their PIDs must match.
      hostPID: true
      # dmsetup waits on a System V semaphore that the host's udev must be able to access.
      hostIPC: true
      # Longer than tarn's shutdown: 30 s for calls, then 30 s for background operations.
      terminationGracePeriodSeconds: 90
      {{- if or $hasSidecars .Values.backup.resticImage }}
      initContainers:
      {{- end }}
      {{- if $hasSidecars }}{{ include "tarn.sidecars.firstToken" . | nindent 6 }}{{ end }}
      {{- with .Values.backup.resticImage }}
      - name: restic
        image: {{ include "tarn.inRegistry" (list $.Values .) | quote }}
        command: [cp, /usr/bin/restic, /opt/restic/restic]
        securityContext: {{- include "tarn.unprivileged" $.Values | nindent 10 }}
        resources: {{- toYaml $.Values.controller.sidecarResources | nindent 10 }}
        volumeMounts:
        - {name: restic, mountPath: /opt/restic}
      {{- end }}
      containers:
      - name: tarn
        {{- include "tarn.imageFields" . | nindent 8 }}
        args:
        - serve
        - --log-format=json
        {{- with .Values.ephemeral.pool }}
        # The controller uses this flag only to check the CSIDriver object.
        - --ephemeral-pool={{ . }}
        {{- end }}
        env:
        {{- if .Values.hosts }}
        - name: TARN_HOST_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - {name: TARN_KEY_SERVICE_DIR, value: /etc/tarn/key-service}
        {{- end }}
        {{- include "tarn.kms.env" . | nindent 8 }}
        {{- include "tarn.keySecrets" . | nindent 8 }}
        - name: DRIVER_NAME
          value: {{ include "tarn.driver" . }}
        # Events about pools are attached to this pod.
        - name: POD_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
        - name: POD_UID
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.uid}}
        # These settings are variables instead of flags, so that commands in the container inherit them.
        - name: TARN_CONFIG
          value: /etc/tarn/config/controller.yaml
        - name: TARN_MODE
          value: controller
        - name: TARN_DRIVER_NAME
          value: $(DRIVER_NAME)
        - name: TARN_HOST_ROOT
          value: /host
        - name: TARN_MASTER_KEY_FILE
          value: /etc/tarn/key/master.key
        - name: TARN_MASTER_KEY_SECRET
          value: {{ .Values.chap.masterKeySecret | quote }}
        - name: TARN_ENDPOINT
          value: unix:///run/tarn{{ .Values.nameSuffix }}/csi.sock
        {{- if .Values.router.enabled }}
        - {name: TARN_EVENTS, value: "false"}
        {{- else }}
        - name: TARN_KEY_SERVICE_PORT
          value: "{{ .Values.ports.keyService }}"
        - name: TARN_KEY_SERVICE_CONFIG_MAP
          value: tarn-key-service{{ .Values.nameSuffix }}
        - name: TARN_KEY_SERVICE_NODE_ACCOUNT
          value: tarn-node{{ .Values.nameSuffix }}
        {{- include "tarn.sidecars.renewal" .Values | nindent 8 }}
        {{- include "tarn.nodeLoss.env" .Values | nindent 8 }}
        {{- end }}
        {{- if .Values.metrics.enabled }}
        - name: TARN_HTTP_ADDRESS
          value: ":{{ .Values.ports.controllerMetrics }}"
        {{- end }}
        {{- include "tarn.extraEnv" (list .Values "controller") | nindent 8 }}
        {{- if or .Values.metrics.enabled .Values.hosts }}
        ports:
        {{- end }}
        {{- if .Values.hosts }}
        # The host port keeps the pods on different hosts.
        - {name: directory, containerPort: {{ .Values.ports.directory }}, hostPort: {{ .Values.ports.directory }}, protocol: TCP}
        {{- end }}
        {{- if .Values.metrics.enabled }}
        - {name: metrics, containerPort: {{ .Values.ports.controllerMetrics }}, protocol: TCP}
        {{- end }}
        securityContext:
          # Required for bidirectional mount propagation, /dev/zfs and configfs. See docs/security.md.
          privileged: true
          readOnlyRootFilesystem: true
          runAsUser: 0
        # Ready means that volumes can be served. There is no liveness probe: a restart cannot fix a suspended pool, and
        # commands stuck in the kernel would keep the old container from exiting.
        readinessProbe:
          {{- if .Values.hosts }}
          # A host without pools must count as ready, or a rolling update would stop there.
          tcpSocket: {host: 127.0.0.1, port: {{ .Values.ports.directory }} }
          {{- else }}
          httpGet: {host: 127.0.0.1, port: {{ .Values.ports.controller }}, path: /healthz, scheme: HTTP}
          {{- end }}
          initialDelaySeconds: 2
          periodSeconds: 10
          timeoutSeconds: 5
          failureThreshold: 3
        resources: {{- toYaml .Values.controller.resources | nindent 10 }}
        volumeMounts:
        {{- if .Values.hosts }}
        - {name: key-service, mountPath: /etc/tarn/key-service, readOnly: true}
        {{- end }}
        {{- if .Values.kmsProvider.enabled }}
        - {name: kms-keys, mountPath: /etc/tarn/kms, readOnly: true}
        {{- end }}
        - {name: host, mountPath: /host, mountPropagation: Bidirectional}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: key, mountPath: /etc/tarn/key, readOnly: true}
        {{- range $i, $target := .Values.backup.targets }}
        - {name: backup-{{ $i }}, mountPath: /etc/tarn/backup/{{ lower .name }}, readOnly: true}
        {{- end }}
        {{- if .Values.backup.resticImage }}
        - {name: restic, mountPath: /opt/restic, readOnly: true}
        {{- end }}
        {{- if $hasSidecars }}
        - {name: sidecar-token, mountPath: /sidecar-token}
        {{- end }}
      {{- if $hasSidecars }}{{ include "tarn.sidecars" . | nindent 6 }}{{ end }}
      {{- include "tarn.kms.container" . | nindent 6 }}
      volumes:
      {{- if .Values.hosts }}{{ include "tarn.keyServiceVolume" .Values | nindent 6 }}{{ end }}
      {{- include "tarn.kms.volume" . | nindent 6 }}
      {{- if $hasSidecars }}
      - name: sidecar-token
        emptyDir: {medium: Memory}
      {{- end }}
      - name: host
        hostPath: {path: /, type: Directory}
      - name: socket
        hostPath: {path: /run/tarn{{ .Values.nameSuffix }}, type: DirectoryOrCreate}
      - name: config
        configMap: {name: tarn-controller{{ .Values.nameSuffix }}}
      # The controller creates this Secret at its first start. The mount lets later starts work without the API server.
      - name: key
        secret: {secretName: {{ .Values.chap.masterKeySecret | quote }}, optional: true, defaultMode: 0400}
      {{- range $i, $target := .Values.backup.targets }}
      # The controller serves volumes even without these Secrets. `tarn keys restore` creates the second, with the repository's ID.
      - name: backup-{{ $i }}
        projected:
          defaultMode: 0400
          sources:
          - secret: {name: {{ .secret | quote }}, optional: true}
          - secret: {name: {{ print .secret "-repository" | quote }}, optional: true}
      {{- end }}
      {{- if .Values.backup.resticImage }}
      - name: restic
        emptyDir: {}
      {{- end }}
{{- if and (dig "podDisruptionBudget" "enabled" true .Values.controller) (not $isLocalOnly) }}
---
# Blocks a drain of the storage host, because the reboot that usually follows stops I/O on every node. Delete this
# object before a planned drain. With localOnly, no other node uses the volumes, so there is no such object.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tarn-controller{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  maxUnavailable: 0
  # An unready controller, for example on a host without its pool, does not block the drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "tarn.selector" . | nindent 6 }}
      app.kubernetes.io/component: controller
{{- end }}
{{- end }}
{{- end }}
