{{/* tarn.nodeLoss.seconds takes .Values, and prints how long a node is lost before its pods move. 0 means never. */}}
{{- define "tarn.nodeLoss.seconds" -}}
{{ include "tarn.seconds" (get . "movePodsAfter" | default "30s") | float64 | int }}
{{- end }}

{{/* tarn.nodeLoss.env takes .Values, and prints the variable for the pod that has the sidecars. */}}
{{- define "tarn.nodeLoss.env" -}}
{{- if not .localOnly -}}
- {name: MOVE_PODS_AFTER, value: {{ include "tarn.nodeLoss.seconds" . }}s}
{{- end }}
{{- end }}
