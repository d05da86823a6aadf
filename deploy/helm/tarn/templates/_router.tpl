{{/* tarn.router.defaults repeats values.yaml, because an empty key `router` removes those defaults. */}}
{{- define "tarn.router.defaults" -}}
enabled: false
pools: []
certSecret: tarn-directory-router
replicas: ""
nodeNames: []
hostNetwork: false
keyServiceAddresses: []
nodeSelector: {kubernetes.io/os: linux, node-restriction.kubernetes.io/tarn-router: "true"}
tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}]
priorityClassName: system-cluster-critical
resources: {requests: {cpu: "", memory: ""}}
sidecarResources: {requests: {cpu: "", memory: ""}, limits: {memory: 256Mi}}
{{- end }}

{{/* tarn.router.complete adds the defaults, and gives each host the form HOST:PORT. */}}
{{- define "tarn.router.complete" -}}
{{- $router := include "tarn.router.defaults" . | fromYaml }}
{{- range $key, $value := get .Values "router" | default dict }}{{ $_ := set $router $key $value }}{{ end }}
{{- $_ := set .Values "router" $router }}
{{- range $router.pools }}
  {{- $servers := list }}
  {{- range .hosts }}{{ $servers = append $servers (include "tarn.directory.server" (list $ .)) }}{{ end }}
  {{- $_ := set . "hosts" (uniq $servers) }}
{{- end }}
{{- end }}

{{/* tarn.router.inherited prints the keys of the controller's configuration that a router gets too. */}}
{{- define "tarn.router.inherited" }}driverName protocols nvmeAuthentication retiredPools events topology volumeMetricsLimit{{ end }}

{{/* tarn.router.config takes the settings that concern the whole driver from the configurations of the controller and the nodes. */}}
{{- define "tarn.router.config" -}}
{{- $config := include "tarn.controllerConfig" . | fromYaml }}
{{- range keys $config }}{{ if not (include "tarn.router.inherited" $ | splitList " " | has .) }}{{ $_ := unset $config . }}{{ end }}{{ end }}
{{- $config = merge $config (pick (include "tarn.nodeConfig" . | fromYaml) "instance" "iqnPrefix") }}
{{- if .Values.hosts }}
  {{- $config = merge (include "tarn.hosts.config" .Values | fromYaml) $config }}
  {{- with dig "replication" "port" 0 .Values.controllerConfig }}{{ $_ := set $config "replication" (dict "port" .) }}{{ end }}
{{- else }}
  {{- $_ := set $config "router" (dict "pools" .Values.router.pools) }}
{{- end }}
{{- toYaml (mergeOverwrite $config (get .Values "routerConfig" | default dict)) }}
{{- end }}

{{/* tarn.router.hasZones takes a router's pools. It prints text if any pool has a zone. */}}
{{- define "tarn.router.hasZones" }}{{ range . }}{{ get . "zone" }}{{ end }}{{ end }}

{{/* tarn.router.servesKeys prints "true" if nodes need the router's key service, for their certificates, CHAP keys or zones. */}}
{{- define "tarn.router.servesKeys" -}}
{{- $node := include "tarn.nodeConfig" . | fromYaml }}
{{- if and .Values.router.enabled (or .Values.hosts (include "tarn.hasDisks" $node.protocols) (get $node "zoneFromLabel")) }}true{{ end }}
{{- end }}

{{/* tarn.router.nodeConfig takes the root and the nodes' configuration. It adds the settings that follow from router.pools. */}}
{{- define "tarn.router.nodeConfig" -}}
{{- $values := (first .).Values }}
{{- $config := last . }}
{{- $movable := dict }}
{{- $uncovered := dig "directory" "servers" list $config }}
{{- range $values.router.pools }}
  {{- if rest .hosts }}
    {{- $_ := set $movable .name .hosts }}
    {{- range .hosts }}{{ $uncovered = without $uncovered . }}{{ end }}
  {{- end }}
{{- end }}
{{- /* With directory.servers, nodes subscribe permanently. It stays only if volumes would otherwise stop following a host. */}}
{{- if not $uncovered }}{{ $_ := unset $config "directory" }}{{ end }}
{{- with $movable }}{{ $_ := merge $config (dict "directory" (dict "pools" .)) }}{{ end }}
{{- if not $values.portalHints }}{{ include "tarn.router.addHints" . }}{{ end }}
{{- end }}

{{/*
tarn.router.addHints takes the root and the nodes' configuration. A node's ID lists its addresses in the order of the hints, so the
earlier hints stay first. A host outside nodeNetworks is skipped, because the route to it could add an address that hosts refuse.
*/}}
{{- define "tarn.router.addHints" -}}
{{- $values := (first .).Values }}
{{- $hints := (last .).portalHints | default $values.directory.servers | default list }}
{{- $known := list }}
{{- range $values.pools }}{{ $known = append $known .name }}{{ end }}
{{- range $pool := $values.router.pools }}
  {{- range .hosts }}
    {{- $address := include "tarn.directory.host" . }}
    {{- $bits := include "tarn.addressBits" $address }}
    {{- $allowed := or (not $values.nodeNetworks) (include "tarn.isInNetworks" (list $address $values.nodeNetworks)) }}
    {{- if and $bits $allowed (not (has $pool.name $known)) }}{{ $hints = append $hints $address }}{{ end }}
  {{- end }}
{{- end }}
{{- $_ := set (last .) "portalHints" (uniq $hints) }}
{{- end }}

{{/* tarn.router.check refuses values that contradict router.pools. */}}
{{- define "tarn.router.check" -}}
{{- $router := .Values.router }}
{{- if not $router.pools }}{{ fail "router.pools is empty: list the pools of all hosts, such as {name: tank, hosts: [192.0.2.10]}" }}{{ end }}
{{- if hasKey (get .Values "routerConfig" | default dict) "router" }}{{ fail "routerConfig.router is set, but the nodes need the pools too: use router.pools" }}{{ end }}
{{- $names := list }}
{{- range $router.pools }}
  {{- if has .name $names }}{{ fail (printf "router.pools has the name %q twice: give each pool its own name, also on its host" .name) }}{{ end }}
  {{- $names = append $names .name }}
{{- end }}
{{- range dig "pools" .Values.pools .Values.controllerConfig }}
  {{- if and $.Values.controller.enabled (not (has .name $names)) }}
    {{- fail (printf "router.pools lacks the controller's pool %q: add it with the address of its host" .name) }}
  {{- end }}
{{- end }}
{{- if not (or $router.nodeNames (include "tarn.isProtected" $router.nodeSelector)) }}
  {{- fail "router.nodeSelector has only labels that any node can set on itself to obtain the router's certificate: add node-restriction.kubernetes.io/tarn-router, or set router.nodeNames" }}
{{- end }}
{{- if has $router.certSecret (list .Values.directory.nodeSecret .Values.chap.nodeKeysSecret) }}
  {{- fail (printf "router.certSecret is %q, which node pods mount: give the router's certificate its own Secret" $router.certSecret) }}
{{- end }}
{{- $node := include "tarn.nodeConfig" . | fromYaml }}
{{- if not (or .Values.hosts $node.portalHints (get $node "nodeAddresses")) }}
  {{- fail "router.pools has only host names or addresses outside nodeNetworks: set portalHints to an address at which a pool is served" }}
{{- end }}
{{- end }}

{{/* tarn.router.unprivileged takes .Values and prints the securityContext of a container, which runs as the pod's user. */}}
{{- define "tarn.router.unprivileged" -}}
{{ omit (include "tarn.unprivileged" . | fromYaml) "runAsUser" | toYaml }}
{{- end }}
