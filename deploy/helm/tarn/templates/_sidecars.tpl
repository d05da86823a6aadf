{{/* The sidecars of the controller service run in the router's pod, or else in the controller's pod. */}}

{{/* tarn.sidecars.account prints the name of their pod's service account. */}}
{{- define "tarn.sidecars.account" -}}
tarn-{{ ternary "router" "controller" .Values.router.enabled }}{{ .Values.nameSuffix }}
{{- end }}

{{/* tarn.sidecars.ownAccount takes .Values. It prints the name of the account that only the sidecars use. */}}
{{- define "tarn.sidecars.ownAccount" -}}
tarn-sidecars{{ .nameSuffix }}
{{- end }}

{{/* tarn.sidecars.subjects renders the subjects of a role that the sidecars need. */}}
{{- define "tarn.sidecars.subjects" -}}
subjects:
{{- range list (include "tarn.sidecars.account" .) (include "tarn.sidecars.ownAccount" .Values) }}
- kind: ServiceAccount
  name: {{ . }}
  namespace: {{ $.Release.Namespace | quote }}
{{- end }}
{{- end }}

{{/* tarn.sidecars.firstToken takes the root. It renders the init container that stores the sidecars' first token. */}}
{{- define "tarn.sidecars.firstToken" -}}
{{- $routed := .Values.router.enabled -}}
- name: sidecar-token
  {{- include "tarn.imageFields" . | nindent 2 }}
  args: [sidecar-token, {{ include "tarn.sidecars.ownAccount" .Values }}, /sidecar-token]
  securityContext: {{- include (ternary "tarn.router.unprivileged" "tarn.unprivileged" $routed) .Values | nindent 4 }}
  resources: {{- toYaml (ternary .Values.router .Values.controller $routed).resources | nindent 4 }}
  volumeMounts:
  - {name: sidecar-token, mountPath: /sidecar-token}
{{- end }}

{{/* tarn.sidecars.renewal takes .Values, and prints the variables with which Tarn renews that token. */}}
{{- define "tarn.sidecars.renewal" -}}
- {name: SIDECAR_ACCOUNT, value: {{ include "tarn.sidecars.ownAccount" . }} }
- {name: SIDECAR_TOKEN_DIR, value: /sidecar-token}
{{- end }}

{{/* tarn.sidecars renders the containers. Their timeout exceeds operationTimeout (2 min), so they wait for a result instead of retrying. */}}
{{- define "tarn.sidecars" -}}
{{- $routed := .Values.router.enabled }}
{{- /* A host that hangs holds up to 8 workers for each kind of call. */}}
{{- $workers := ternary "--worker-threads=64" "--worker-threads=16" $routed }}
{{- $provision := list "--timeout=150s" $workers "--retry-interval-max=1m" "--extra-create-metadata" "--controller-publish-readonly" }}
{{- $often := list "--timeout=150s" "--retry-interval-max=1m" }}
{{- $attach := append $often "--max-entries=500" }}
{{- /* Tarn expands volumes online, so the resizer need not watch pods. */}}
{{- $resize := append $often "--handle-volume-inuse-error=false" }}
{{- $snapshot := append $often "--extra-create-metadata" }}
{{- $probe := printf "127.0.0.1:%v" .Values.ports.controller }}
{{- if $routed }}
  {{- /* With zones, --strict-topology keeps a volume in the zone of its pod's node. Without zones it has no effect. */}}
  {{- $provision = concat $provision (list "--leader-election" "--strict-topology") }}
  {{- /* Without --max-entries, the router lists several pools at once. */}}
  {{- $attach = concat $often (list "--leader-election" $workers) }}
  {{- $resize = concat $resize (list "--leader-election" "--workers=64") }}
  {{- $snapshot = concat $snapshot (list "--leader-election" $workers) }}
  {{- $probe = printf "%s:%v" (ternary "127.0.0.1" "" .Values.router.hostNetwork) .Values.ports.routerProbe }}
{{- end }}
{{- if .Values.csiDriver.storageCapacity }}
  {{- $provision = concat $provision (list "--enable-capacity" (printf "--capacity-ownerref-level=%d" (ternary 2 1 $routed))) }}
{{- end }}
{{- include "tarn.sidecar" (list .Values "csi-provisioner" "provisioner" $provision) }}
  {{- if .Values.csiDriver.storageCapacity }}
  env:
  - name: NAMESPACE
    valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}
  - name: POD_NAME
    valueFrom: {fieldRef: {apiVersion: v1, fieldPath: metadata.name}}
  {{- end }}
{{ include "tarn.sidecar" (list .Values "csi-attacher" "attacher" $attach) }}
{{ include "tarn.sidecar" (list .Values "csi-resizer" "resizer" $resize) }}
{{- if .Values.snapshots }}
{{ include "tarn.sidecar" (list .Values "csi-snapshotter" "snapshotter" $snapshot) }}
{{- end }}
{{ include "tarn.sidecar" (list .Values "liveness-probe" "livenessProbe" (list (print "--http-endpoint=" $probe) "--probe-timeout=4s")) }}
{{- end }}

{{/* tarn.sidecar renders one container. It takes a list of .Values, name, key in `sidecars` and flags. */}}
{{- define "tarn.sidecar" -}}
{{- $values := first . -}}
- name: {{ index . 1 }}
  image: {{ include "tarn.sidecarImage" (list $values (index . 2)) }}
  args:
  - --csi-address=/csi/csi.sock
  {{- concat (index . 3) (get $values.sidecarArgs (index . 2) | default list) | toYaml | nindent 2 }}
  securityContext: {{- include (ternary "tarn.router.unprivileged" "tarn.unprivileged" $values.router.enabled) $values | nindent 4 }}
  resources: {{- toYaml (ternary $values.router $values.controller $values.router.enabled).sidecarResources | nindent 4 }}
  volumeMounts:
  - {name: socket, mountPath: /csi}
  # Kubernetes does not mount the pod's token into a container that uses this path.
  - {name: sidecar-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
{{- end }}
