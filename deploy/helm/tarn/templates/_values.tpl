{{/* tarn.enabled encloses every manifest. It reads the values and prints "true", unless the value `enabled` is false. */}}
{{- define "tarn.enabled" -}}
{{- $switch := dict "key" "enabled" "value" (ternary (get .Values "enabled") true (hasKey .Values "enabled")) "rule" (dict "form" "bool" "want" "true or false") }}
{{- include "tarn.read" $switch }}
{{- if $switch.value }}{{ include "tarn.readValues" . }}true{{ end }}
{{- end }}

{{/* tarn.readValues checks .Values by rules.yaml and rewrites them to their canonical form. */}}
{{- define "tarn.readValues" -}}
{{- if not (hasKey .Values "checked") }}
  {{- $rules := .Files.Get "rules.yaml" | fromYaml }}
  {{- include "tarn.local.relaxRules" (list .Values $rules) }}
  {{- include "tarn.read" (dict "key" "" "value" .Values "rule" $rules.values) }}
  {{- include "tarn.completeValues" . }}
  {{- include "tarn.router.complete" . }}
  {{- include "tarn.local.readSingleHost" (list .Values $rules) }}
  {{- $hasSwitched := include "tarn.replaced.read" (list . $rules) }}
  {{- if .Release.IsUpgrade }}{{ include "tarn.replaced.checkCluster" . }}{{ end }}
  {{- include "tarn.local.checkGrowth" . }}
  {{- $_ := set .Values.controller "enabled" true }}
  {{- if .Values.hosts }}{{ include "tarn.hosts.complete" (list . $hasSwitched $rules) }}{{ end }}
  {{- $_ := set .Values.router "enabled" (not (empty .Values.hosts)) }}
  {{- include "tarn.backup.complete" . }}
  {{- include "tarn.kms.complete" . }}
  {{- include "tarn.classes.complete" (list . $rules.parameters) }}
  {{- if get .Values "defaults" }}{{ include "tarn.classes.keepTrashParameter" (list .Values $rules) }}{{ end }}
  {{- include "tarn.fillEmpty" (list . $rules) }}
  {{- include "tarn.local.complete" (list .Values $rules) }}
  {{- include "tarn.warnOfIgnored" (list .Values $rules) }}
  {{- include "tarn.checkTogether" . }}
  {{- include "tarn.checkNodeNetworks" .Values }}
  {{- $_ := set .Values "checked" true }}
{{- end }}
{{- end }}

{{/* tarn.read takes a dict with key, value and rule. It replaces the value with its canonical form, or fails. */}}
{{- define "tarn.read" -}}
{{- $_ := set . "given" .value }}
{{- $form := print "tarn.form." .rule.form }}
{{- if has .rule.form (list "any" "map" "list" "mountFlags" "topology" "parameters" "env" "noSecret" "misplaced") }}
  {{- include $form . }}
{{- else }}
  {{- if has (kindOf .value) (list "map" "slice") }}{{ include "tarn.refuse" . }}{{ end }}
  {{- if and (get .rule "quoted") (has (kindOf .value) (list "float64" "bool")) }}
    {{- fail (printf "%s was read as %s, which may not be what you wrote; it must be in quotes" .key (toJson .value)) }}
  {{- end }}
  {{- $_ := set . "value" (include "tarn.text" .value | trim) }}
  {{- if or .value (not (get .rule "optional")) }}
    {{- include $form . }}
    {{- $text := toString .value }}
    {{- if or (and (hasKey .rule "match") (not (regexMatch (printf "^(%s)$" .rule.match) $text)))
              (and (hasKey .rule "never") (regexMatch .rule.never $text))
              (and (hasKey .rule "length") (gt (len $text) (int .rule.length))) }}
      {{- include "tarn.refuse" . }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "tarn.refuse" -}}
{{- fail (printf "%s is %s; it must be %s" .key (ternary "invalid" (toJson .given) (hasKey .rule "secret")) (get .rule "want" | default "lines of the form KEY: VALUE")) }}
{{- end }}

{{/* tarn.text prints a scalar. Helm reads numbers as floats, which would print as 1e+06. */}}
{{- define "tarn.text" -}}
{{- if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* tarn.isSet takes .Values and a key such as router.nodeNames. It prints "true" unless that value is empty. */}}
{{- define "tarn.isSet" -}}
{{- $value := first . }}
{{- range splitList "." (last .) }}{{ $value = get ($value | default dict) . }}{{ end }}
{{- if $value }}true{{ end }}
{{- end }}

{{/* tarn.unsetValues takes .Values and a list of such keys. */}}
{{- define "tarn.unsetValues" -}}
{{- range last . }}
  {{- $parent := first $ }}
  {{- range splitList "." . | initial }}{{ $parent = get $parent . | default dict }}{{ end }}
  {{- $_ := unset $parent (splitList "." . | last) }}
{{- end }}
{{- end }}

{{- define "tarn.foldKey" }}{{ trim . | lower | replace "-" "" | replace "_" "" }}{{ end }}

{{/* tarn.knownKey takes a key and a dict. It prints the dict's key that differs only in case, "-" and "_". */}}
{{- define "tarn.knownKey" -}}
{{- $folded := include "tarn.foldKey" (first .) }}
{{- range keys (last .) }}{{ if eq (lower .) $folded }}{{ . }}{{ end }}{{ end }}
{{- end }}

{{- define "tarn.form.any" }}{{ end }}

{{- define "tarn.form.misplaced" }}{{ fail (printf "%s is not a value of this chart: use %s" .key .rule.use) }}{{ end }}

{{- define "tarn.form.map" -}}
{{- if not (kindIs "map" .value) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $rules := get .rule "keys" | default dict }}
{{- range $name, $value := .value }}
  {{- $entry := dict "key" (print $.key "." $name | trimPrefix ".") "value" $value "rule" (get $rules $name | default (get $.rule "others")) }}
  {{- with get $.rule "names" }}{{ include "tarn.read" (dict "key" (print "a key of " $.key) "value" $name "rule" .) }}{{ end }}
  {{- if not $entry.rule }}
    {{- fail (printf "%s is unknown: use %s" $entry.key (include "tarn.knownKey" (list $name $rules) | default (keys $rules | sortAlpha | join ", " | print "one of "))) }}
  {{- else if kindIs "invalid" $value }}
    {{- $_ := unset $.value $name }}
  {{- else }}
    {{- include "tarn.read" $entry }}
    {{- $_ := set $.value $name $entry.value }}
  {{- end }}
{{- end }}
{{- range get .rule "needs" | default list }}
  {{- if not (hasKey $.value .) }}{{ fail (printf "%s.%s is missing: set %s" $.key . (join ", " $.rule.needs)) }}{{ end }}
{{- end }}
{{- end }}

{{/* tarn.form.list accepts a single item too. With `split`, commas and white space separate items, and duplicates are dropped. */}}
{{- define "tarn.form.list" -}}
{{- $split := get .rule "split" }}
{{- $items := list }}
{{- range $item := ternary .value (list .value) (kindIs "slice" .value) }}
  {{- /* YAML reads an unquoted [2001:db8::10] as a list. */}}
  {{- if and (kindIs "slice" $item) (eq (len $item) 1) }}{{ $item = first $item }}{{ end }}
  {{- if not (kindIs "invalid" $item) }}{{ $items = append $items $item }}{{ end }}
{{- end }}
{{- if $split }}{{ $items = regexFindAll `[^,\s]+` (join "," $items) -1 | default $items }}{{ end }}
{{- with get .rule "both" }}
  {{- $words := list }}
  {{- range $item := $items }}{{ $words = concat $words (ternary $.rule.both (list $item) (eq (toString $item | lower) "both")) }}{{ end }}
  {{- $items = $words }}
{{- end }}
{{- if and (get .rule "required") (not $items) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $list := list }}
{{- range $i, $item := $items }}
  {{- $entry := dict "key" (printf "%s[%d]" $.key $i) "value" $item "rule" $.rule.item }}
  {{- include "tarn.read" $entry }}
  {{- if not (and $split (has $entry.value $list)) }}{{ $list = append $list $entry.value }}{{ end }}
{{- end }}
{{- $_ := set . "value" $list }}
{{- end }}

{{- define "tarn.form.mountFlags" -}}
{{- include "tarn.form.list" . }}
{{- include "tarn.form.mountOptions" (set (omit . "value") "value" (join "," .value)) }}
{{- end }}

{{/* tarn.form.env reads a container's variable. */}}
{{- define "tarn.form.env" -}}
{{- include "tarn.form.map" . }}
{{- if and (hasKey .value "value") (hasKey .value "valueFrom") }}{{ fail (printf "%s has both value and valueFrom: remove one" .key) }}{{ end }}
{{- end }}

{{/* tarn.form.noSecret accepts the empty entries of democratic-csi's examples. Its refusal does not quote the passwords. */}}
{{- define "tarn.form.noSecret" -}}
{{- if .value }}{{ fail (printf "%s is set, but this chart stores no passwords: remove it, because Tarn derives the CHAP credentials" .key) }}{{ end }}
{{- end }}

{{- define "tarn.form.topology" -}}
{{- include "tarn.form.map" . }}
{{- $seen := dict }}
{{- $prefixes := dict }}
{{- range keys .value | sortAlpha }}
  {{- $key := trim . }}
  {{- $prefix := regexFind `^.*/` $key }}
  {{- if $prefix }}{{ $_ := set $prefixes $prefix true }}{{ end }}
  {{- $valid := regexMatch (printf `^([a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?/)?%s$` $.rule.others.match) $key }}
  {{- if or (not $valid) (regexMatch `\.[.-]|-\.` $prefix) (hasKey $seen (lower $key)) (gt (len $prefixes) 1) }}
    {{- fail (printf "%s has the key %q; it must have distinct keys such as zone or example.com/zone, with only one prefix" $.key .) }}
  {{- end }}
  {{- $_ := set $seen (lower $key) true }}
{{- end }}
{{- end }}

{{/* tarn.form.parameters turns numbers and booleans into text. Text stays as written, because Kubernetes refuses to change a class. */}}
{{- define "tarn.form.parameters" -}}
{{- $rules := dict }}
{{- range $name, $rule := .rule.keys }}
  {{- if or (get $rule "mutable") (not (get $.rule "onlyMutable")) }}{{ $_ := set $rules $name $rule }}{{ end }}
{{- end }}
{{- $seen := dict }}
{{- range $name, $value := .value }}
  {{- $known := include "tarn.knownKey" (list $name $rules) }}
  {{- $entry := dict "key" (print $.key "." $name) "value" $value "rule" (get $rules $known | default (dict "form" "text" "quoted" true)) }}
  {{- if not (or $known (regexMatch `^csi\.storage\.k8s\.io/|^csi(Provisioner|ControllerPublish|NodeStage|NodePublish|Snapshotter)SecretName(space)?$` $name)) }}
    {{- fail (printf "%s is unknown: use one of %s" $entry.key (keys $rules | sortAlpha | join ", ")) }}
  {{- end }}
  {{- include "tarn.read" $entry }}
  {{- $text := toString $entry.value }}
  {{- if and $known (ne (dig $known $text $seen) $text) }}{{ fail (printf "%s sets %s twice with different values: remove one" $.key $known) }}{{ end }}
  {{- $_ := set $seen $known $text }}
  {{- if not (kindIs "string" $value) }}{{ $_ := set $.value $name $text }}{{ end }}
{{- end }}
{{- end }}
