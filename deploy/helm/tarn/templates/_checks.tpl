{{/* tarn.checkTogether refuses values that are valid alone but contradict each other. */}}
{{- define "tarn.checkTogether" -}}
{{- $node := include "tarn.nodeConfig" . | fromYaml }}
{{- if .Values.ephemeral.pool }}{{ $node = mergeOverwrite $node (dict "ephemeral" .Values.ephemeral) }}{{ end }}
{{- include "tarn.checkConfig" $node }}
{{- $controller := include "tarn.controllerConfig" . | fromYaml }}
{{- include "tarn.checkConfig" $controller }}
{{- $own := dig "pools" .Values.pools $controller }}
{{- $pools := list }}
{{- $routed := .Values.router.enabled }}
{{- if and $routed (not (or .Values.router.nodeNames (include "tarn.isProtected" .Values.router.nodeSelector))) }}
  {{- fail "router.nodeSelector has only labels that any node can set on itself to obtain the router's certificate: add node-restriction.kubernetes.io/tarn-router, or set router.nodeNames" }}
{{- end }}
{{- if eq .Values.chap.secretsNamespace .Release.Namespace }}
  {{- fail (printf "chap.secretsNamespace is %q, where the sidecars could read Tarn's keys: move the Secrets of `chap: secrets` to another namespace" .Release.Namespace) }}
{{- end }}
{{- include "tarn.checkDaemons" (list . $node $controller) }}
{{- range include "tarn.hosts.copies" .Values.hosts | fromJsonArray | default $own }}{{ $pools = append $pools .name | uniq }}{{ end }}
{{- range get $controller "retiredPools" | default list }}
  {{- if has (lower .) $pools }}{{ fail (printf "retiredPools has %q, which is also in %s: remove one of the entries" . (ternary "hosts" "pools" $routed)) }}{{ end }}
{{- end }}
{{- include "tarn.backup.check" (list .Values $controller (and .Values.controller.enabled (eq (len $pools) (len $own)))) }}
{{- $kms := ternary (list "local") list .Values.kmsProvider.enabled }}
{{- range get $controller "kms" | default list }}{{ $kms = append $kms (lower .name) }}{{ end }}
{{- range $i, $class := .Values.storageClasses }}
  {{- if $class.enabled }}
    {{- $pool := include "tarn.parameter" (list $class "pool") }}
    {{- if and $pool $pools (not (has $pool $pools)) }}
      {{- fail (printf "storageClasses[%d].parameters.pool is %q; it must be one of %s" $i $pool (join ", " $pools)) }}
    {{- end }}
    {{- if include "tarn.parameter" (list $class "poolSelector") }}
      {{- if not $routed }}{{ fail (printf "the class %s has poolSelector, which needs a router: set hosts, or use pool" $class.name) }}{{ end }}
      {{- if $pool }}{{ fail (printf "the class %s has both pool and poolSelector: remove one" $class.name) }}{{ end }}
    {{- end }}
  {{- end }}
  {{- /* The plugins of hosts outside the cluster are unknown here. */}}
  {{- if and $class.enabled $.Values.controller.enabled (eq (len $pools) (len $own)) }}
    {{- $named := include "tarn.parameter" (list $class "kms") }}
    {{- if and (include "tarn.classes.encrypted" $class) (not $kms) }}
      {{- fail (printf "the class %s has encryption on, but there is no KMS: set kmsProvider.enabled=true, or add a plugin to kms" $class.name) }}
    {{- else if and $named (not (has $named $kms)) }}
      {{- fail (printf "the class %s has kms %q, but the configured names are %s: correct the name, or add the plugin to kms" $class.name $named (toJson $kms)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.checkConfig compares the settings of one configuration file, with the program's defaults. */}}
{{- define "tarn.checkConfig" -}}
{{- include "tarn.checkPools" (list "pools" (get . "pools" | default list)) }}
{{- $default := dig "ephemeral" "defaultBytes" 1073741824 . | int64 }}
{{- $max := dig "ephemeral" "maxBytes" 10737418240 . | int64 }}
{{- if gt $default $max }}
  {{- fail (printf "ephemeral.maxBytes is %d, below the default size of %d bytes: raise it, or lower nodeConfig.ephemeral.defaultBytes" $max $default) }}
{{- end }}
{{- $prefix := get . "iqnPrefix" | default (print "iqn.2026-01." (get . "driverName" | default "io.github.tarn-csi")) }}
{{- $length := print $prefix ":" (get . "instance" | default "tarn") | len }}
{{- if gt $length 154 }}{{ fail (printf "iqnPrefix and instance have %d bytes together: shorten them to at most 154" $length) }}{{ end }}
{{- if has "nvme" .protocols }}
  {{- if gt $length 121 }}{{ fail (printf "iqnPrefix and instance have %d bytes together, but NVMe allows 121: use iSCSI" $length) }}{{ end }}
  {{- include "tarn.checkNVMePorts" (get . "pools" | default list) }}
  {{- range get . "hosts" | default list }}{{ include "tarn.checkNVMePorts" (include "tarn.hosts.copies" (list .) | fromJsonArray) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.checkNVMePorts takes the pools of one host. Each needs its own listener. */}}
{{- define "tarn.checkNVMePorts" -}}
{{- $users := dict }}
{{- range $protocol, $default := dict "iscsi" 3260 "nvme" 4420 }}
  {{- range $pool := $ }}
    {{- range .addresses }}
      {{- $at := print (include "tarn.addressBits" .) ":" (get $pool (print $protocol "Port") | default $default) }}
      {{- $user := printf "the pool %s serves %s" $pool.name $protocol }}
      {{- if and (eq $protocol "nvme") (ne $user (dig $at $user $users)) }}
        {{- fail (printf "protocols has nvme, but the pool %s needs the port of %s on which %s: set another nvmePort" $pool.name . (get $users $at)) }}
      {{- end }}
      {{- $_ := set $users $at $user }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.checkPools takes a key and the pools of one host. */}}
{{- define "tarn.checkPools" -}}
{{- $earlier := list }}
{{- range $pool := last . }}
  {{- range $earlier }}
    {{- if eq .name $pool.name }}{{ fail (printf "%s has the name %q twice: give each pool its own name" (first $) .name) }}{{ end }}
    {{- if or (hasPrefix (print .parent "/") (print $pool.parent "/")) (hasPrefix (print $pool.parent "/") (print .parent "/")) }}
      {{- fail (printf "%s has the overlapping parents %q and %q: give each pool a separate dataset" (first $) .parent $pool.parent) }}
    {{- end }}
  {{- end }}
  {{- $earlier = append $earlier $pool }}
{{- end }}
{{- end }}

{{/* tarn.checkDaemons takes the root and the configurations of the nodes and the controller. It refuses settings with which a pod exits. */}}
{{- define "tarn.checkDaemons" -}}
{{- $values := (first .).Values }}
{{- $node := index . 1 }}
{{- $running := dict "nodeConfig" $node }}
{{- if $values.controller.enabled }}{{ $_ := set $running "controllerConfig" (last .) }}{{ end }}
{{- if $values.router.enabled }}
  {{- $router := include "tarn.router.config" (first .) | fromYaml }}
  {{- $_ := set $running "routerConfig" $router }}
  {{- include "tarn.checkConfig" $router }}
  {{- if get $router "pools" }}{{ fail "routerConfig.pools is set, but a router has no pools of its own: use hosts" }}{{ end }}
{{- end }}
{{- range $key, $config := $running }}
  {{- $bandwidth := dig "replication" "bandwidthBytes" 0 . | int64 }}
  {{- if and $bandwidth (lt $bandwidth 65536) }}
    {{- fail (printf "%s.replication.bandwidthBytes is %d; it must be at least 64Ki per second, such as 50Mi, or 0 for no limit" $key $bandwidth) }}
  {{- end }}
  {{- range dig "topology" dict . | keys }}
    {{- if and (get $config "zoneFromLabel") (contains "/" .) (not (hasPrefix "topology.kubernetes.io/" (trim .))) }}
      {{- fail (printf "%s.topology has the key %s, but zones allow only the prefix topology.kubernetes.io: change or remove the prefix" $key .) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- include "tarn.checkPorts" $values }}
{{- end }}

{{/* tarn.checkPorts takes .Values. It refuses a port on which one pod would listen twice. */}}
{{- define "tarn.checkPorts" -}}
{{- $metrics := .metrics.enabled }}
{{- $routed := .router.enabled }}
{{- $keys := include "tarn.hasDisks" .protocols }}
{{- $pods := list (dict "node" true "registrar" true "nodeMetrics" $metrics) }}
{{- if $routed }}{{ $pods = append $pods (dict "routerProbe" true "keyService" true "routerMetrics" $metrics) }}{{ end }}
{{- if .controller.enabled }}
  {{- $pods = append $pods (dict "controller" (not $routed) "keyService" (and $keys (not $routed)) "router" $routed
                                 "directory" $routed "controllerMetrics" $metrics) }}
{{- end }}
{{- range $pods }}
  {{- $taken := dict }}
  {{- range $name, $listens := . }}
    {{- if $listens }}
      {{- $port := get $.ports $name | toString }}
      {{- with get $taken $port }}{{ fail (printf "ports.%s and ports.%s are both %s: change one" . $name $port) }}{{ end }}
      {{- $_ := set $taken $port $name }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
tarn.checkNodeNetworks takes .Values. The pods on a host in the cluster connect from that host's own
address. A host outside the cluster can be in another network, unless one of the two values is still the manual's example.
*/}}
{{- define "tarn.checkNodeNetworks" -}}
{{- $values := . }}
{{- $networks := dig "nodeNetworks" $values.nodeNetworks $values.controllerConfig }}
{{- $servesNodes := and (or $values.hosts $values.pools) (not (get $values.controllerConfig "localOnly")) }}
{{- if and $servesNodes (not $networks) }}
  {{- fail "a node could claim any address, and so open its volumes to any machine: set nodeNetworks to the network of your nodes, such as 192.0.2.0/24" }}
{{- end }}
{{- $choosesAddress := or $values.portalHints (get $values.nodeConfig "portalHints") (get $values.nodeConfig "nodeAddresses")
                          (include "tarn.extraEnv" (list $values "node") | regexMatch `TARN_(NODE_)?ADDRESS`) }}
{{- if and $networks (not $choosesAddress) (not (get $values.controllerConfig "localOnly")) }}
  {{- $example := "192.0.2.0/24" }}
  {{- $pools := include "tarn.hosts.copies" $values.hosts | fromJsonArray | default $values.pools }}
  {{- range $pool := $pools }}
    {{- $isInside := false }}
    {{- range .addresses }}{{ if include "tarn.isInNetworks" (list . $networks) }}{{ $isInside = true }}{{ end }}{{ end }}
    {{- $address := first .addresses }}
    {{- $isInCluster := or (not (hasKey . "host")) (dig "host" "inCluster" false .) }}
    {{- $hasExample := or (has $example $networks) (include "tarn.isInNetworks" (list $address (list $example))) }}
    {{- if and (not $isInside) (or $isInCluster $hasExample) }}
      {{- fail (printf "the pool %s has the address %s, which is outside nodeNetworks (%s), so nodes in its network cannot use any volume: correct one of them, or add %s/%d to nodeNetworks" .name $address (join ", " $networks) $address (ternary 128 32 (contains ":" $address))) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.isInNetworks takes an address and networks. It prints text if one of the networks has the address. */}}
{{- define "tarn.isInNetworks" -}}
{{- $bits := include "tarn.addressBits" (first .) }}
{{- range last . }}
  {{- $network := include "tarn.addressBits" (dir .) }}
  {{- if and (eq (len $network) (len $bits)) (hasPrefix (trunc (base . | atoi) $network) $bits) }}true{{ end }}
{{- end }}
{{- end }}
