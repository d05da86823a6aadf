{{- if include "tarn.enabled" . -}}
{{- if .Release.IsUpgrade }}{{ include "tarn.checkHostsUpgrade" . }}{{ end }}
{{- if .Values.router.enabled }}
{{- $router := .Values.router }}
{{- $service := print "router-keys" .Values.nameSuffix }}
{{- $selector := set (include "tarn.selector" . | fromYaml) "app.kubernetes.io/component" "router" | toJson }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: tarn-router{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
data:
  router.yaml: |
    {{- include "tarn.router.config" . | nindent 4 }}
---
# The router forwards each call to the host of its pool. It carries no I/O. Each sidecar elects its own leader.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: tarn-router{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  replicas: {{ if and $router.hostNetwork $router.nodeNames }}{{ min $router.replicas (len $router.nodeNames) }}{{ else }}{{ $router.replicas }}{{ end }}
  # Without a surge, a new pod takes the node of the pod that it replaces.
  strategy: {{ get $router "updateStrategy" | default (dict "type" "RollingUpdate" "rollingUpdate" (dict "maxSurge" 0 "maxUnavailable" 1)) | toJson }}
  selector:
    matchLabels: {{ $selector }}
  template:
    metadata: {{- include "tarn.podMetadata" (list . "router" (include "tarn.router.config" .)) | nindent 6 }}
    spec:
      serviceAccountName: tarn-router{{ .Values.nameSuffix }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 6 }}
      {{- end }}
      priorityClassName: {{ $router.priorityClassName | quote }}
      nodeSelector: {{- include "tarn.routerSelector" $router | nindent 8 }}
      {{- with include "tarn.affinity" $router }}
      affinity: {{- . | nindent 8 }}
      {{- end }}
      tolerations: {{ toJson $router.tolerations }}
      # The pods share a node only if no other node is eligible.
      topologySpreadConstraints:
      - topologyKey: kubernetes.io/hostname
        maxSkew: 1
        whenUnsatisfiable: DoNotSchedule
        nodeTaintsPolicy: Honor
        labelSelector:
          matchLabels: {{ $selector }}
      {{- if $router.hostNetwork }}
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      {{- end }}
      securityContext: {runAsNonRoot: true, runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}
      # Longer than the 30 s that tarn waits for calls.
      terminationGracePeriodSeconds: 45
      initContainers: {{- include "tarn.sidecars.firstToken" . | nindent 6 }}
      containers:
      - name: tarn
        {{- include "tarn.imageFields" . | nindent 8 }}
        args:
        - serve
        - --log-format=json
        {{- with .Values.ephemeral.pool }}
        # The router uses this flag only to check the CSIDriver object.
        - --ephemeral-pool={{ . }}
        {{- end }}
        env:
        # Events about hosts and pools are attached to this pod.
        - name: POD_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
        - name: POD_UID
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.uid}}
        # These settings are variables instead of flags, so that commands in the container inherit them.
        - {name: TARN_CONFIG, value: /etc/tarn/config/router.yaml}
        - {name: TARN_MODE, value: router}
        - {name: TARN_DRIVER_NAME, value: {{ include "tarn.driver" . }} }
        - {name: TARN_ENDPOINT, value: "unix:///csi/csi.sock"}
        - {name: TARN_RUN_DIR, value: /csi/run}
        - name: TARN_HOST_NAME
          valueFrom: {fieldRef: {apiVersion: v1, fieldPath: spec.nodeName}}
        - {name: NODE_KEYS_SECRET, value: {{ .Values.chap.nodeKeysSecret | quote }} }
        - {name: TARN_CA_SECRET, value: tarn-ca{{ .Values.nameSuffix }} }
        - {name: TARN_STATE_DIR, value: /state/tarn}
        {{- include "tarn.keySecrets" . | nindent 8 }}
        - {name: TARN_KEY_SERVICE_HOST_ACCOUNT, value: tarn-controller{{ .Values.nameSuffix }} }
        - {name: TARN_MASTER_KEY_SECRET, value: {{ .Values.chap.masterKeySecret | quote }} }
        - {name: TARN_KEY_SERVICE_PORT, value: "{{ .Values.ports.keyService }}"}
        - {name: TARN_KEY_SERVICE_CONFIG_MAP, value: tarn-key-service{{ .Values.nameSuffix }} }
        - {name: TARN_KEY_SERVICE_NODE_ACCOUNT, value: tarn-node{{ .Values.nameSuffix }} }
        # Nodes need an IP address, because they use the host's resolver. The kubelet inserts that of the Service.
        - name: TARN_KEY_SERVICE_ADDRESS
          value: {{ join "," $router.keyServiceAddresses | default (printf "$(%s_SERVICE_HOST)" (upper $service | replace "-" "_")) | quote }}
        {{- include "tarn.sidecars.renewal" .Values | nindent 8 }}
        {{- include "tarn.nodeLoss.env" .Values | nindent 8 }}
        {{- if .Values.metrics.enabled }}
        - {name: TARN_HTTP_ADDRESS, value: ":{{ .Values.ports.routerMetrics }}"}
        {{- end }}
        {{- include "tarn.extraEnv" (list .Values "router") | nindent 8 }}
        ports:
        - {name: probe, containerPort: {{ .Values.ports.routerProbe }}, protocol: TCP}
        {{- if .Values.metrics.enabled }}
        - {name: metrics, containerPort: {{ .Values.ports.routerMetrics }}, protocol: TCP}
        {{- end }}
        securityContext: {{- include "tarn.router.unprivileged" .Values | nindent 10 }}
        # The probes do not depend on any storage host. A router that hangs must restart, because its sidecars keep their leases.
        {{- $probe := dict "port" "probe" "path" "/healthz" "scheme" "HTTP" }}
        {{- if $router.hostNetwork }}{{ $_ := set $probe "host" "127.0.0.1" }}{{ end }}
        readinessProbe: {httpGet: {{ toJson $probe }}, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 3}
        livenessProbe: {httpGet: {{ toJson $probe }}, initialDelaySeconds: 120, periodSeconds: 20, timeoutSeconds: 5, failureThreshold: 6}
        resources: {{- toYaml $router.resources | nindent 10 }}
        volumeMounts:
        - {name: socket, mountPath: /csi}
        - {name: config, mountPath: /etc/tarn/config, readOnly: true}
        - {name: state, mountPath: /state}
        - {name: sidecar-token, mountPath: /sidecar-token}
      {{- include "tarn.sidecars" . | nindent 6 }}
      volumes:
      - name: socket
        emptyDir: {}
      - name: config
        configMap: {name: tarn-router{{ .Values.nameSuffix }}}
      # The router's private key never reaches a disk.
      - name: state
        emptyDir: {medium: Memory}
      - name: sidecar-token
        emptyDir: {medium: Memory}
---
# The kubelet turns a Service's name into variables for all pods of the namespace. Tarn would read those with TARN_ as settings.
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  selector: {{ $selector }}
  ports:
  - {name: keys, port: {{ .Values.ports.keyService }}, protocol: TCP}
{{- if dig "podDisruptionBudget" "enabled" true $router }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tarn-router{{ .Values.nameSuffix }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{ $selector }}
{{- end }}
{{- end }}
{{- end }}
