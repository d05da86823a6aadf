{{/* These checks stop an upgrade before it changes anything. Without a cluster, lookup returns nothing and they pass. */}}

{{/* tarn.checkStorageHostLabel fails if no node has the label, because the new controller would stay Pending. */}}
{{- define "tarn.checkStorageHostLabel" -}}
{{- $label := "node-restriction.kubernetes.io/tarn-storage-host" }}
{{- if and .Release.IsUpgrade (hasKey (include "tarn.storageHostSelector" . | fromYaml) $label) }}
  {{- $nodes := get (lookup "v1" "Node" "" "") "items" | default list }}
  {{- $labeled := false }}
  {{- range $nodes }}
    {{- if hasKey (dig "metadata" "labels" dict .) $label }}{{ $labeled = true }}{{ end }}
  {{- end }}
  {{- if and $nodes (not $labeled) }}
    {{- fail (printf "no node has the storage host's label: run `kubectl label node NAME %s=true`, or set controller.nodeName" $label) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.checkClassParameters fails if the upgrade would change the parameters of a StorageClass, which Kubernetes refuses. */}}
{{- define "tarn.checkClassParameters" -}}
{{- $changed := list }}
{{- range $class := . }}
  {{- with lookup "storage.k8s.io/v1" "StorageClass" "" $class.name }}
    {{- if ne (get . "parameters" | default dict | toJson) (toJson $class.parameters) }}{{ $changed = append $changed $class.name }}{{ end }}
  {{- end }}
{{- end }}
{{- with $changed }}
  {{- fail (printf "storageClasses: Kubernetes cannot change the parameters of a class: run `kubectl delete storageclass %s` and upgrade again. Existing volumes are not affected" (join " " .)) }}
{{- end }}
{{- end }}

{{/* tarn.installedConfig takes the root and a component's name. It prints the configuration that is in the cluster. */}}
{{- define "tarn.installedConfig" -}}
{{- $root := first . }}
{{- lookup "v1" "ConfigMap" $root.Release.Namespace (print "tarn-" (last .) $root.Values.nameSuffix) | dig "data" (print (last .) ".yaml") "" }}
{{- end }}

{{/* tarn.checkHostsUpgrade takes the root. It compares `hosts` with the installed list, and with the cluster's nodes. */}}
{{- define "tarn.checkHostsUpgrade" -}}
{{- $installed := dig "hosts" list (include "tarn.installedConfig" (list . "router") | fromYaml) }}
{{- if .Values.hosts }}
  {{- include "tarn.requireNodes" .Values.controller.nodeNames }}
  {{- include "tarn.router.checkNodes" .Values.router }}
  {{- if and (include "tarn.router.hasZones" .Values.hosts) (not (include "tarn.router.hasZones" $installed)) }}{{ include "tarn.router.checkNodeZones" . }}{{ end }}
{{- else if $installed }}
  {{- /* A controller treats the pool of another host as gone, so its own sidecars would drop that pool's PersistentVolumes. */}}
  {{- fail "hosts is empty, but the installation has a list, on which its certificates and mounts depend: keep hosts with their addresses" }}
{{- end }}
{{- end }}

{{/* tarn.requireNodes takes the names of the hosts in the cluster. A pod for a missing Node would block the controller's update. */}}
{{- define "tarn.requireNodes" -}}
{{- if get (lookup "v1" "Node" "" "") "items" }}
  {{- range . }}
    {{- if not (lookup "v1" "Node" "" .) }}{{ fail (printf "hosts: %s is in the cluster, but no Node has that name: correct the name, or add the Node first" .) }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.router.checkNodes takes .Values.router. It fails if no node can run a router. */}}
{{- define "tarn.router.checkNodes" -}}
{{- with get (lookup "v1" "Node" "" "") "items" }}
  {{- $selector := include "tarn.routerSelector" $ | fromYaml }}
  {{- $found := false }}
  {{- range . }}
    {{- $labels := dig "metadata" "labels" dict . }}
    {{- $matches := or (not $.nodeNames) (has .metadata.name $.nodeNames) }}
    {{- range $key, $value := $selector }}{{ if ne (dig $key "?" $labels) $value }}{{ $matches = false }}{{ end }}{{ end }}
    {{- $found = or $found $matches }}
  {{- end }}
  {{- if not $found }}
    {{- fail (printf "no node matches router.nodeNames %s and router.nodeSelector %s: list two trusted nodes in router.nodeNames, or run `kubectl label node NAME KEY=VALUE` for them" (toJson $.nodeNames) (toJson $selector)) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.router.checkNodeZones fails if a node has registered without a zone, because csi-provisioner would refuse its claims. */}}
{{- define "tarn.router.checkNodeZones" -}}
{{- $key := "topology.kubernetes.io/zone" }}
{{- $driver := include "tarn.driver" . }}
{{- range $node := get (lookup "storage.k8s.io/v1" "CSINode" "" "") "items" | default list }}
  {{- range dig "spec" "drivers" list . }}
    {{- if and (eq .name $driver) (not (has $key (get . "topologyKeys" | default list))) }}
      {{- fail (printf "hosts has zones, but the node %s reports no zone: give all nodes the label %s, upgrade with nodeConfig.zoneFromLabel=true, and then add the zones" $node.metadata.name $key) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
