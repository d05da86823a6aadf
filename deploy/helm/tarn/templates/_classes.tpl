{{/*
tarn.classes.complete takes the root and the rules for parameters. It gives each storage class its final `parameters` and `default`.
It sets `enabled` to false for a class of a disabled protocol, whose claims would stay Pending.
*/}}
{{- define "tarn.classes.complete" -}}
{{- $values := (first .).Values }}
{{- $rules := last . }}
{{- $common := get $values "commonParameters" | default dict }}
{{- range keys $common }}
  {{- if regexMatch `^(protocol|(csi\.storage\.k8s\.io/)?fstype)$` (include "tarn.foldKey" .) }}
    {{- fail (printf "commonParameters.%s decides the kind of a volume: set it in each class instead" .) }}
  {{- end }}
{{- end }}
{{- $_ := set $values "storageClasses" (get $values "storageClasses" | default list) }}
{{- range $i, $class := $values.storageClasses }}
  {{- $key := printf "storageClasses[%d]" $i }}
  {{- $protocol := include "tarn.classes.protocol" (list $key $class $rules $values.protocols) }}
  {{- $_ := set $class "enabled" (or (not $protocol) (has $protocol $values.protocols)) }}
  {{- include "tarn.classes.addParameters" (list $class $common $protocol $rules) }}
  {{- include "tarn.classes.addParameters" (list $class (get $class "fallbackParameters" | default dict) $protocol $rules) }}
  {{- if hasKey $class "defaultClass" }}
    {{- if ne $class.defaultClass (dig "default" $class.defaultClass $class) }}{{ fail (printf "%s has different values in default and defaultClass: remove one" $key) }}{{ end }}
    {{- $_ := set $class "default" $class.defaultClass }}
  {{- end }}
{{- end }}
{{- with get $values "defaultStorageClass" }}{{ include "tarn.classes.markDefault" (list . $values.storageClasses) }}{{ end }}
{{- end }}

{{/*
tarn.classes.protocol takes a key, a class, the rules for parameters and the enabled protocols. It prints the protocol of the class,
or nothing if each claim decides. It fails if the parameters contradict each other.
*/}}
{{- define "tarn.classes.protocol" -}}
{{- $key := first . }}
{{- $class := index . 1 }}
{{- $rules := index . 2 }}
{{- $protocol := include "tarn.parameter" (list $class "protocol") }}
{{- range $name := list "fsType" "csi.storage.k8s.io/fstype" }}
  {{- if has (include "tarn.parameter" (list $class $name)) (list "nfs" "nfs4") }}
    {{- if include "tarn.hasDisks" (list $protocol) }}{{ fail (printf "%s.parameters.%s selects NFS, but protocol is %s: remove one" $key $name $protocol) }}{{ end }}
    {{- $protocol = "nfs" }}
  {{- end }}
{{- end }}
{{- if and (not $protocol) (eq (len (last .)) 1) }}{{ $protocol = first (last .) }}{{ end }}
{{- range $name := keys $class.parameters | sortAlpha }}
  {{- with dig (include "tarn.knownKey" (list $name $rules)) "protocol" "" $rules }}
    {{- if and $protocol (ne . (include "tarn.classes.parametersOf" $protocol)) }}{{ fail (printf "%s.parameters.%s is only for protocol %s: leave it out" $key $name .) }}{{ end }}
    {{- $protocol = or $protocol . }}
  {{- end }}
{{- end }}
{{- $protocol }}
{{- end }}

{{/* tarn.classes.parametersOf takes a protocol, and prints the protocol under which the rules list its parameters. */}}
{{- define "tarn.classes.parametersOf" }}{{ ternary "iscsi" . (eq . "nvme") }}{{ end }}

{{/*
tarn.classes.addParameters takes a class, parameters, the class's protocol and the rules for parameters. It adds each parameter
that the class lacks and can use. The order is alphabetical, so encryption is known before kms and relock.
A class with pool or poolSelector gets neither.
*/}}
{{- define "tarn.classes.addParameters" -}}
{{- $class := first . }}
{{- $protocol := include "tarn.classes.parametersOf" (index . 2) }}
{{- $rules := last . }}
{{- $given := index . 1 }}
{{- $placed := or (include "tarn.parameter" (list $class "pool")) (include "tarn.parameter" (list $class "poolSelector")) }}
{{- $spellings := dict }}
{{- range keys $given | sortAlpha }}{{ $_ := set $spellings (include "tarn.foldKey" .) . }}{{ end }}
{{- range $folded, $name := $spellings }}
  {{- $only := dig (include "tarn.knownKey" (list $name $rules)) "protocol" $protocol $rules }}
  {{- if and $only (not $protocol) }}
    {{- fail (printf "the parameter %s is only for protocol %s, and the class %s has no protocol: set its parameter protocol" $name $only $class.name) }}
  {{- end }}
  {{- $needless := and (has $folded (list "kms" "relock")) (not (include "tarn.classes.encrypted" $class)) }}
  {{- $wanted := and (eq $only $protocol) (not $needless) (not (and $placed (has $folded (list "pool" "poolselector")))) }}
  {{- range keys $class.parameters }}{{ if eq (include "tarn.foldKey" .) $folded }}{{ $wanted = false }}{{ end }}{{ end }}
  {{- if $wanted }}{{ $_ := set $class.parameters $name (get $given $name) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.classes.keepTrashParameter takes .Values and the rules. The value `defaults` has added this parameter, and a class cannot change. */}}
{{- define "tarn.classes.keepTrashParameter" -}}
{{- range (first .).storageClasses }}
  {{- if has .name (last $).shippedClasses }}{{ include "tarn.classes.addParameters" (list . (dict "keepDeleted" "7d") "" (last $).parameters) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.classes.markDefault takes the value of defaultStorageClass and the classes. */}}
{{- define "tarn.classes.markDefault" -}}
{{- $name := first . }}
{{- $names := list }}
{{- range last . }}
  {{- if .enabled }}
    {{- $names = append $names .name }}
    {{- if and (get . "default") (ne .name $name) }}
      {{- fail (printf "defaultStorageClass is %q, but the class %s is marked as the default too: remove one" $name .name) }}
    {{- end }}
    {{- $_ := set . "default" (eq .name $name) }}
  {{- end }}
{{- end }}
{{- if not (has $name $names) }}{{ fail (printf "defaultStorageClass is %q; it must be one of %s" $name (join ", " $names)) }}{{ end }}
{{- end }}

{{/* tarn.classes.encrypted prints "true" if a class encrypts its volumes. The value has already been checked. */}}
{{- define "tarn.classes.encrypted" -}}
{{- if not (regexMatch `^(|off|false|f|no|n|0)$` (include "tarn.parameter" (list . "encryption"))) }}true{{ end }}
{{- end }}

{{/* tarn.parameter takes a class and a parameter's name, and prints its value in lower case. */}}
{{- define "tarn.parameter" -}}
{{- $found := "" }}
{{- range $name, $value := (first .).parameters }}
  {{- if include "tarn.knownKey" (list $name (dict (last $) true)) }}{{ $found = $value }}{{ end }}
{{- end }}
{{- $found | trim | lower }}
{{- end }}
