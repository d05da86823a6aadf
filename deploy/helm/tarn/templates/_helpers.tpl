{{/* tarn.driver prints the driver name, which every PersistentVolume stores. */}}
{{- define "tarn.driver" -}}
{{ default (printf "io.github.tarn-csi%s" .Values.nameSuffix) .Values.driverName }}
{{- end }}

{{- define "tarn.selector" -}}
app.kubernetes.io/name: tarn
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* tarn.labelValue makes a version fit into a label. Flux, for example, appends "+" and a digest to the chart's version. */}}
{{- define "tarn.labelValue" -}}
{{ regexReplaceAll `[^\w.-]` . "_" | trunc 63 | trimAll "-_." }}
{{- end }}

{{- define "tarn.ownLabels" -}}
{{ include "tarn.selector" . }}
app.kubernetes.io/version: {{ include "tarn.labelValue" .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ include "tarn.labelValue" (print .Chart.Name "-" .Chart.Version) | quote }}
{{- end }}

{{- define "tarn.labels" -}}
{{ include "tarn.mergedLabels" (list . dict) }}
{{- end }}

{{/* tarn.inRegistry takes .Values and an image. It replaces or adds the registry if global.imageRegistry is set. */}}
{{- define "tarn.inRegistry" -}}
{{- $image := last . }}
{{- with dig "imageRegistry" "" (get (first .) "global" | default dict) }}
  {{- $image = print . "/" (regexReplaceAll `^([^/]*[.:][^/]*|localhost)/` (trimPrefix (print . "/") $image) "") }}
{{- end }}
{{- $image }}
{{- end }}

{{/* tarn.image prints Tarn's image. A tag cannot contain "+", which `helm push` also replaces with "_". */}}
{{- define "tarn.image" -}}
{{ include "tarn.inRegistry" (list .Values .Values.image.repository) }}:{{ default (replace "+" "_" .Chart.AppVersion) .Values.image.tag }}
{{- end }}

{{/* tarn.sidecarImage takes .Values and a key of `sidecars`. */}}
{{- define "tarn.sidecarImage" -}}
{{ include "tarn.inRegistry" (list (first .) (get (first .).sidecars (last .))) | quote }}
{{- end }}

{{/* tarn.apart prints the settings that separate two instances on one host. Commands run in the container need driverName. */}}
{{- define "tarn.apart" -}}
{{- if or .Values.nameSuffix .Values.driverName }}
driverName: {{ include "tarn.driver" . }}
{{- end }}
{{ with .Values.nameSuffix -}}
instance: tarn{{ . }}
stateDir: /var/lib/tarn{{ . }}
runDir: /run/tarn{{ . }}
{{- end }}
{{- end }}

{{/* tarn.checkEphemeral requires a storage host in the cluster and a known pool for ephemeral volumes. */}}
{{- define "tarn.checkEphemeral" -}}
{{- if .Values.ephemeral.pool }}
{{- if not .Values.controller.enabled }}{{ fail "ephemeral.pool: the storage host is outside the cluster, and no pod runs on it" }}{{ end }}
{{- $names := list }}{{ range .Values.pools }}{{ $names = append $names .name }}{{ end }}
{{- if not (has .Values.ephemeral.pool $names) }}{{ fail (printf "ephemeral.pool is %q, and pools has %s" .Values.ephemeral.pool (join ", " $names)) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.hasDisks takes protocols. It prints "true" if one of them serves disks, for which nodes need keys. */}}
{{- define "tarn.hasDisks" }}{{ if or (has "iscsi" .) (has "nvme" .) }}true{{ end }}{{ end }}

{{- define "tarn.controllerConfig" -}}
{{- $config := dict "protocols" .Values.protocols "pools" .Values.pools }}
{{- if .Values.hosts }}{{ $config = merge (include "tarn.hosts.config" .Values | fromYaml) (omit $config "pools") }}{{ end }}
{{- if not .Values.events }}{{ $_ := set $config "events" false }}{{ end }}
{{- with get .Values "kms" }}{{ $_ := set $config "kms" . }}{{ end }}
{{- with include "tarn.backup.config" .Values.backup }}{{ $_ := set $config "backup" (fromYaml .) }}{{ end }}
{{- with get .Values "retiredPools" }}{{ $_ := set $config "retiredPools" . }}{{ end }}
{{- with .Values.nodeNetworks }}{{ $_ := set $config "nodeNetworks" . }}{{ end }}
{{- toYaml (mergeOverwrite $config (fromYaml (include "tarn.apart" .)) .Values.controllerConfig) }}
{{- end }}

{{- define "tarn.nodeConfig" -}}
{{- $hints := .Values.portalHints }}
{{- if not (or $hints .Values.hosts) }}{{ range .Values.pools }}{{ $hints = concat $hints .addresses }}{{ end }}{{ end }}
{{- $config := dict "protocols" .Values.protocols "portalHints" (uniq $hints) }}
{{- $config = mergeOverwrite $config (fromYaml (include "tarn.apart" .)) }}
{{- if .Values.hosts }}
  {{- $config = merge (include "tarn.hosts.config" .Values | fromYaml) $config }}
  {{- if not $hints }}{{ $_ := unset $config "portalHints" }}{{ end }}
{{- end }}
{{- if include "tarn.router.hasZones" .Values.hosts }}{{ $_ := set $config "zoneFromLabel" true }}{{ end }}
{{- $config = mergeOverwrite $config .Values.nodeConfig }}
{{- /* csi-provisioner deletes each CSIStorageCapacity object that has no topology. Every node already has this label. */}}
{{- if and .Values.csiDriver.storageCapacity (not (or (get $config "topology") (get $config "zoneFromLabel"))) }}
  {{- $_ := set $config "topology" (dict "kubernetes.io/os" "linux") }}
{{- end }}
{{- toYaml $config }}
{{- end }}

{{/* tarn.unprivileged takes .Values and prints a securityContext without privileges. The user is root because root owns the sockets. */}}
{{- define "tarn.unprivileged" -}}
runAsUser: 0
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
seccompProfile: {type: RuntimeDefault}
{{- with get . "seLinuxOptions" }}
seLinuxOptions: {{ toJson . }}
{{- end }}
{{- end }}
