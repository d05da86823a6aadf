{{- if include "tarn.enabled" . -}}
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
