{{/* tarn.router.defaults repeats values.yaml, because an empty key `router` removes those defaults. */}}
{{- define "tarn.router.defaults" -}}
replicas: ""
nodeNames: []
hostNetwork: false
keyServiceAddresses: []
nodeSelector: {kubernetes.io/os: linux, node-restriction.kubernetes.io/tarn-router: "true"}
tolerations:
- {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 30}
- {key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}
priorityClassName: system-cluster-critical
resources: {requests: {cpu: "", memory: ""}}
sidecarResources: {requests: {cpu: "", memory: ""}, limits: {memory: 256Mi}}
{{- end }}

{{- define "tarn.router.complete" -}}
{{- $router := include "tarn.router.defaults" . | fromYaml }}
{{- range $key, $value := get .Values "router" | default dict }}{{ $_ := set $router $key $value }}{{ end }}
{{- $_ := set .Values "router" $router }}
{{- end }}

{{/* tarn.router.inherited prints the keys of the controller's configuration that a router gets too. */}}
{{- define "tarn.router.inherited" }}driverName protocols nvmeAuthentication retiredPools events topology volumeMetricsLimit{{ end }}

{{/* tarn.router.config takes the settings that concern the whole driver from the configurations of the controller and the nodes. */}}
{{- define "tarn.router.config" -}}
{{- $config := include "tarn.controllerConfig" . | fromYaml }}
{{- range keys $config }}{{ if not (include "tarn.router.inherited" $ | splitList " " | has .) }}{{ $_ := unset $config . }}{{ end }}{{ end }}
{{- $config = merge $config (pick (include "tarn.nodeConfig" . | fromYaml) "instance" "iqnPrefix") }}
{{- $config = merge (include "tarn.hosts.config" .Values | fromYaml) $config }}
{{- with dig "replication" "port" 0 .Values.controllerConfig }}{{ $_ := set $config "replication" (dict "port" .) }}{{ end }}
{{- toYaml (mergeOverwrite $config (get .Values "routerConfig" | default dict)) }}
{{- end }}

{{/* tarn.router.hasZones takes hosts. It prints text if any pool has a zone. */}}
{{- define "tarn.router.hasZones" }}{{ range . }}{{ range .pools }}{{ get . "zone" }}{{ end }}{{ end }}{{ end }}

{{/* tarn.router.unprivileged takes .Values and prints the securityContext of a container, which runs as the pod's user. */}}
{{- define "tarn.router.unprivileged" -}}
{{ omit (include "tarn.unprivileged" . | fromYaml) "runAsUser" | toYaml }}
{{- end }}
