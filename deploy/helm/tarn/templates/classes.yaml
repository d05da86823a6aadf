{{- if include "tarn.enabled" . -}}
{{- $driver := include "tarn.driver" . }}
{{- $root := . }}
{{- $rendered := list }}
{{- range .Values.storageClasses }}
{{- if .enabled }}
{{- $rendered = append $rendered . }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {{- include "tarn.classMetadata" (list $root . "storageclass.kubernetes.io/is-default-class") | nindent 2 }}
provisioner: {{ $driver }}
parameters: {{- toYaml .parameters | nindent 2 }}
{{- with get . "mountOptions" }}
mountOptions: {{- toYaml . | nindent 0 }}
{{- end }}
allowVolumeExpansion: {{ dig "allowVolumeExpansion" true . }}
reclaimPolicy: {{ default "Delete" (get . "reclaimPolicy") }}
volumeBindingMode: {{ default "Immediate" (get . "volumeBindingMode") }}
{{- end }}
{{- end }}
{{- if .Release.IsUpgrade }}{{ include "tarn.checkClassParameters" $rendered }}{{ end }}
{{- if and .Values.snapshots (.Capabilities.APIVersions.Has "snapshot.storage.k8s.io/v1") }}
{{- range .Values.snapshotClasses }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {{- include "tarn.classMetadata" (list $root . "snapshot.storage.kubernetes.io/is-default-class") | nindent 2 }}
driver: {{ $driver }}
deletionPolicy: {{ default "Delete" (get . "deletionPolicy") }}
{{- end }}
{{- end }}
{{- if semverCompare ">=1.34.0-0" .Capabilities.KubeVersion.Version }}
{{- range .Values.attributesClasses }}
---
apiVersion: storage.k8s.io/v1
kind: VolumeAttributesClass
metadata:
  name: {{ .name | quote }}
  labels: {{- include "tarn.labels" $root | nindent 4 }}
driverName: {{ $driver }}
parameters: {{- toYaml .parameters | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
