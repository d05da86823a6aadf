{{- if include "tarn.enabled" . -}}
{{- if and .Values.csiDriver.storageCapacity (not (or .Values.controller.enabled .Values.router.enabled)) }}
{{- fail "csiDriver.storageCapacity: the storage host is outside the cluster, and capacity reporting needs the controller's pod or a router" }}
{{- end }}
# docs/development/csidriver.md explains each field. Every PersistentVolume stores the name, so never change it.
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ include "tarn.driver" . }}
  labels: {{- include "tarn.labels" . | nindent 4 }}
spec:
  attachRequired: true
  fsGroupPolicy: {{ .Values.csiDriver.fsGroupPolicy }}
  podInfoOnMount: {{ not (empty .Values.ephemeral.pool) }}
  requiresRepublish: false
  seLinuxMount: {{ .Values.csiDriver.seLinuxMount }}
  storageCapacity: {{ .Values.csiDriver.storageCapacity }}
  volumeLifecycleModes: [Persistent{{ if .Values.ephemeral.pool }}, Ephemeral{{ end }}]
  {{- if and .Values.csiDriver.nodeAllocatableUpdatePeriodSeconds (semverCompare ">=1.33.0-0" .Capabilities.KubeVersion.Version) }}
  nodeAllocatableUpdatePeriodSeconds: {{ .Values.csiDriver.nodeAllocatableUpdatePeriodSeconds }}
  {{- end }}
  {{- if and .Values.csiDriver.preventPodSchedulingIfMissing (semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version) }}
  preventPodSchedulingIfMissing: true
  {{- end }}
{{- end }}
