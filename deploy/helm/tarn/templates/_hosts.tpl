{{/*
tarn.hosts.complete takes the root, the result of tarn.replaced.read and the rules. It sets the values that `hosts` supersedes, so that
the other templates need only one form. The configuration files get only the list, from which the program derives its settings.
*/}}
{{- define "tarn.hosts.complete" -}}
{{- $root := first . }}
{{- $values := $root.Values }}
{{- $inCluster := list }}
{{- range $host := $values.hosts }}
  {{- if get . "inCluster" }}{{ $inCluster = append $inCluster .name }}{{ end }}
  {{- range $name, $usual := dict "directory" 9806 "router" 9802 }}
    {{- $key := print $name "Port" }}
    {{- $port := get $values.ports $name }}
    {{- if and (get $host "inCluster") (ne (get $host $key | default $port) $port) }}
      {{- fail (printf "hosts: %s is in the cluster, where all hosts use the same ports: replace its %s with ports.%s" $host.name $key $name) }}
    {{- end }}
    {{- if ne $port $usual }}{{ $_ := merge $host (dict $key $port) }}{{ end }}
  {{- end }}
{{- end }}
{{- $copies := include "tarn.hosts.copies" $values.hosts | fromJsonArray }}
{{- $own := dict }}
{{- range $copies }}
  {{- include "tarn.read" (dict "key" (printf "hosts: %s: the parent of %s" .host.name .name) "value" .parent "rule" (last $).config.keys.pools.item.keys.parent) }}
  {{- if get .host "inCluster" }}{{ $_ := set $own .name . }}{{ end }}
{{- end }}
{{- include "tarn.hosts.checkMachines" $values.hosts }}
{{- include "tarn.hosts.checkCopies" $copies }}
{{- if not (or (index . 1) (hasKey (include "tarn.installedConfig" (list $root "router") | fromYaml) "hosts")) }}{{ include "tarn.switch.check" $values }}{{ end }}
{{- include "tarn.warnIfSet" (list $values (last .).superseded "hosts replaces it") }}
{{- include "tarn.unsetValues" (list $values (last .).superseded) }}
{{- /* A user's router.enabled has one effect left: the label then selects the routers' nodes. */}}
{{- if and $inCluster (not (or (get $values.router "enabled") $values.router.nodeNames)) }}
  {{- $_ := set $values.router "nodeNames" $inCluster }}
  {{- /* The first match counts. A router that left a lost node after 30 seconds would be scheduled there again. */}}
  {{- $_ := set $values.router "tolerations" (concat $values.controller.tolerations $values.router.tolerations) }}
{{- end }}
{{- $_ := set $values "pools" (values $own) }}
{{- $_ := set $values.controller "enabled" (not (empty $inCluster)) }}
{{- $_ := set $values.controller "nodeNames" $inCluster }}
{{- end }}

{{/* tarn.hosts.copies takes hosts. It prints each pool of each host as JSON, with its defaults and with the host in `host`. */}}
{{- define "tarn.hosts.copies" -}}
{{- $copies := list }}
{{- /* One host can set chap and zone for all hosts of a pool. */}}
{{- $common := dict }}
{{- range . }}{{ range .pools }}{{ $_ := merge $common (dict .name (pick . "chap" "zone")) }}{{ end }}{{ end }}
{{- range $host := . }}
  {{- range .pools }}
    {{- $defaults := dict "parent" (print .name "/csi") "addresses" (list $host.address) "iscsiPort" 3260 "nvmePort" 4420 "chap" "derived" }}
    {{- $copies = append $copies (merge (dict "host" (omit $host "pools")) . (get $common .name) $defaults) }}
  {{- end }}
{{- end }}
{{- toJson $copies }}
{{- end }}

{{/* tarn.hosts.config takes .Values, and prints the settings that all configuration files share. */}}
{{- define "tarn.hosts.config" -}}
{{- $config := pick . "hosts" }}
{{- with dig "nodeNetworks" .nodeNetworks .controllerConfig }}{{ $_ := set $config "nodeNetworks" . }}{{ end }}
{{- toYaml $config }}
{{- end }}

{{/* tarn.hosts.checkMachines takes hosts. It refuses duplicates and incomplete pairs. */}}
{{- define "tarn.hosts.checkMachines" -}}
{{- if gt (len .) 100 }}{{ fail (printf "hosts has %d entries, and the limit is 100" (len .)) }}{{ end }}
{{- $owners := dict }}
{{- range $i, $host := . }}
  {{- range list .name .address (get . "replicationAddress") | compact }}
    {{- $key := include "tarn.addressBits" . | default . }}
    {{- if ne (dig $key $i $owners) $i }}{{ fail (printf "hosts has %s twice: give each host its own name and addresses" .) }}{{ end }}
    {{- $_ := set $owners $key $i }}
  {{- end }}
  {{- include "tarn.checkPools" (list (printf "hosts[%d].pools" $i) (include "tarn.hosts.copies" (list .) | fromJsonArray)) }}
  {{- if get . "failover" }}{{ include "tarn.hosts.checkPair" (list . $) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.hosts.checkPair takes a host with failover, and all hosts. */}}
{{- define "tarn.hosts.checkPair" -}}
{{- $host := first . }}
{{- $partners := list }}
{{- range $copy := include "tarn.hosts.copies" (without (last .) $host) | fromJsonArray }}
  {{- range $host.pools }}{{ if and (eq .name $copy.name) (get $copy.host "failover") }}{{ $partners = append $partners $copy.host }}{{ end }}{{ end }}
{{- end }}
{{- if get $host "inCluster" }}
  {{- fail (printf "hosts: %s has both failover and inCluster: run a failover pair outside the cluster" $host.name) }}
{{- else if or (ne (uniq $partners | len) 1) (ne (len $partners) (len $host.pools)) }}
  {{- fail (printf "hosts: %s has failover: give exactly one other host failover and the same pools" $host.name) }}
{{- else if not (or (get $host.failover "disks") (get $host.failover "sharedDisks")) }}
  {{- fail (printf "hosts: %s has failover without disks: set failover.disks or failover.sharedDisks" $host.name) }}
{{- else if not (or (get $host.failover "witness") (get (first $partners).failover "witness")) }}
  {{- fail (printf "hosts: the pair of %s has no witness: set failover.witness to the address of a third machine" $host.name) }}
{{- end }}
{{- end }}

{{/* tarn.hosts.checkCopies takes the result of tarn.hosts.copies. It compares the hosts of each pool. */}}
{{- define "tarn.hosts.checkCopies" -}}
{{- $standbys := dict }}
{{- range $copy := . }}
  {{- $alone := true }}
  {{- range $other := $ }}
    {{- if and (eq .name $copy.name) (ne .host.name $copy.host.name) }}
      {{- $alone = false }}
      {{- range list "chap" "zone" }}
        {{- if ne (get $copy .) (get $other .) }}
          {{- fail (printf "hosts: the %s of the pool %s differs between %s and %s: set it only once" . $copy.name $copy.host.name $other.host.name) }}
        {{- end }}
      {{- end }}
      {{- with get $copy "standbyEvery" }}
        {{- $standby := printf "%s every %ss" $copy.host.name (include "tarn.seconds" .) }}
        {{- range list $copy.host.name $other.host.name }}
          {{- if ne (dig . $standby $standbys) $standby }}
            {{- fail (printf "hosts: the pools of %s have standbys on %s and on %s: use one host and one standbyEvery" . (get $standbys .) $standby) }}
          {{- end }}
          {{- $_ := set $standbys . $standby }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- if and $alone (get . "standbyEvery") }}
    {{- fail (printf "hosts: the pool %s has standbyEvery, but only one host: list the pool on its active host too" .name) }}
  {{- end }}
{{- end }}
{{- end }}
