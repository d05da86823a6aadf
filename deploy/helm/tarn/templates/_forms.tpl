{{/* The forms of single values. tarn.read calls them with the trimmed text in .value and the original value in .given. */}}

{{- define "tarn.form.text" }}{{ end }}

{{/* tarn.form.verbatim keeps text as it is, and turns a number or boolean into text. */}}
{{- define "tarn.form.verbatim" }}{{ $_ := set . "value" (include "tarn.text" .given) }}{{ end }}

{{/* tarn.form.path keeps white space at the end, as the program does, because such a path can exist. */}}
{{- define "tarn.form.path" -}}
{{- if hasPrefix .value (toString .given) }}{{ $_ := set . "value" (toString .given) }}{{ end }}
{{- end }}

{{/* tarn.form.directory keeps a valid name as it is. Otherwise it drops white space and trailing slashes. */}}
{{- define "tarn.form.directory" -}}
{{- $valid := regexMatch (printf "^(%s)$" .rule.match) (toString .given) }}
{{- $_ := set . "value" (ternary .given (regexReplaceAll `/+$` .value "") $valid) }}
{{- end }}

{{- define "tarn.form.word" -}}
{{- range .rule.words }}{{ if eq (lower .) (lower $.value) }}{{ $_ := set $ "value" . }}{{ end }}{{ end }}
{{- if not (has .value .rule.words) }}{{ include "tarn.refuse" . }}{{ end }}
{{- end }}

{{/* tarn.form.mountOptions refuses options with which no volume mounts. Quoted text, comments and sloppy mounts allow any text. */}}
{{- define "tarn.form.mountOptions" -}}
{{- $unquoted := regexReplaceAll `"[^"]*"` .value `""` }}
{{- $options := regexReplaceAll `[ \t]*([,=])[ \t]*` $unquoted "${1}" | splitList "," }}
{{- range $options }}
  {{- $free := or (has "sloppy" $options) (regexMatch `^(comment=|[xX]-)` .) }}
  {{- if or (regexMatch `[[:cntrl:]]|^(r?bind|move|remount|loop)(=|$)` .) (and (not $free) (regexMatch `^[-=]|^[^=]*[\[\]']|[ ;]` .)) }}
    {{- include "tarn.refuse" $ }}
  {{- end }}
{{- end }}
{{- end }}

{{/* tarn.form.switch reads a word in lower case, and a boolean as on or off. Text that matches `literal` is never a boolean. */}}
{{- define "tarn.form.switch" -}}
{{- $word := lower .value }}
{{- if or (kindIs "bool" .given) (not (and (hasKey .rule "literal") (regexMatch .rule.literal $word))) }}
  {{- $word = regexReplaceAll `^(true|t|yes|y|1)$` $word "on" }}
  {{- $word = regexReplaceAll `^(false|f|no|n|0)$` $word "off" }}
{{- end }}
{{- $_ := set . "value" (ternary "on" $word (eq $word (get .rule "meansOn" | default "on"))) }}
{{- end }}

{{- define "tarn.form.bool" -}}
{{- include "tarn.form.switch" . }}
{{- if not (has .value (list "on" "off")) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $_ := set . "value" (eq .value "on") }}
{{- end }}

{{/* tarn.checkRange takes the dict of tarn.read and a float. */}}
{{- define "tarn.checkRange" -}}
{{- $rule := (first .).rule }}
{{- if and (last .) (hasKey $rule "leastNonzero") (lt (last .) (float64 $rule.leastNonzero)) }}{{ include "tarn.refuse" (first .) }}{{ end }}
{{- if or (lt (last .) (float64 $rule.min)) (and (hasKey $rule "max") (gt (last .) (float64 $rule.max))) }}{{ include "tarn.refuse" (first .) }}{{ end }}
{{- end }}

{{- define "tarn.form.int" -}}
{{- if not (regexMatch `^[+-]?0*\d{1,18}$` .value) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $_ := set . "value" (atoi .value) }}
{{- include "tarn.checkRange" (list . (float64 .value)) }}
{{- end }}

{{/* tarn.form.size reads the units of Kubernetes. With `block` it reads a power of two in the units of ZFS. */}}
{{- define "tarn.form.size" -}}
{{- $block := get .rule "block" }}
{{- $number := regexFind `^\+?(\d{1,30}(\.\d*)?|\.\d+)([eE]\+?\d\d?)?` .value }}
{{- $unit := trimPrefix $number .value | trim }}
{{- if or (not $number) (not (regexMatch `(?i)^([kmgtp]i?)?b?$` $unit)) (and (not $block) (regexMatch `^[mgtp]$` $unit)) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $power := get (dict "k" 1 "m" 2 "g" 3 "t" 4 "p" 5) (lower $unit | trunc 1) | default 0 }}
{{- $bytes := float64 $number }}
{{- range until $power }}{{ $bytes = mulf $bytes (ternary 1024 1000 (or $block (contains "i" (lower $unit)))) }}{{ end }}
{{- if and (ne $bytes (ceil $bytes)) (or $block (not $power)) }}{{ include "tarn.refuse" . }}{{ end }}
{{- include "tarn.checkRange" (list . (ceil $bytes)) }}
{{- $_ := set . "value" (ceil $bytes | int64) }}
{{- if and $block (not (regexMatch `^10*$` (printf "%b" .value))) }}{{ include "tarn.refuse" . }}{{ end }}
{{- end }}

{{- define "tarn.form.duration" -}}
{{- if and (hasKey .rule "zero") (regexMatch .rule.zero .value) }}{{ $_ := set . "value" "0" }}{{ end }}
{{- if and (hasKey .rule "unclear") (regexMatch .rule.unclear .value) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $number := `(\d{1,30}(\.\d*)?|\.\d+)` }}
{{- $text := regexReplaceAll (printf "^%s$" $number) (lower .value) "${0}s" }}
{{- if not (regexMatch (printf `^\+?(%s *([nuµm]s|[smhdw]|(sec|second|min|minute|hr|hour|day|wk|week)s?) *)+$` $number) $text) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $seconds := include "tarn.seconds" $text | float64 }}
{{- include "tarn.checkRange" (list . $seconds) }}
{{- if and (get .rule "whole") (ne $seconds (ceil $seconds)) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $_ := set . "value" (trimPrefix "+" $text) }}
{{- end }}

{{/* tarn.seconds prints the seconds of a valid duration. */}}
{{- define "tarn.seconds" -}}
{{- $units := dict "ns" 1e-9 "us" 1e-6 "µs" 1e-6 "ms" 1e-3 "s" 1 "m" 60 "h" 3600 "d" 86400 "w" 604800 }}
{{- $seconds := 0.0 }}
{{- range regexFindAll `[\d.]+[^\d.]+` . -1 }}
  {{- $seconds = addf $seconds (mulf (regexFind `[\d.]+` . | float64) (get $units (regexFind `[nuµm]s|[smhdw]` .))) }}
{{- end }}
{{- $seconds }}
{{- end }}

{{/*
tarn.form.mode reads permissions. An unquoted 0777 arrives as the number 511, and 777 as 777. At most one of the two readings
gives the owner rwx, and that reading wins. Other numbers need quotes, and so does 500, which may mean 0500 or 0764.
*/}}
{{- define "tarn.form.mode" -}}
{{- if and (kindIs "float64" .given) (not (regexMatch `^\d?7[0-7]{2}$` .value)) }}
  {{- $octal := printf "%04o" (atoi .value) }}
  {{- if or (eq .value "500") (not (regexMatch `^\d7\d\d$` $octal)) }}{{ include "tarn.refuse" . }}{{ end }}
  {{- $_ := set . "value" $octal }}
{{- end }}
{{- end }}

{{/* tarn.addressBits prints an IP address as 32 or 128 binary digits. It prints nothing for any other text. */}}
{{- define "tarn.addressBits" -}}
{{- $byte := `(25[0-5]|2[0-4]\d|1\d\d|[1-9]?\d)` }}
{{- if regexMatch (printf `^(%s\.){3}%s$` $byte $byte) . }}
  {{- range splitList "." . }}{{ printf "%08b" (atoi .) }}{{ end }}
{{- else if and (contains ":" .) (not (regexMatch `\..*:` .)) }}
  {{- $halves := list }}
  {{- range $half := splitList "::" . }}
    {{- $bits := "" }}
    {{- range splitList ":" $half }}
      {{- if regexMatch `^[[:xdigit:]]{1,4}$` . }}
        {{- $bits = printf "%s%016b" $bits (print "0x" . | int64) }}
      {{- else if $half }}
        {{- $bits = print $bits (include "tarn.addressBits" . | default "invalid") }}
      {{- end }}
    {{- end }}
    {{- $halves = append $halves $bits }}
  {{- end }}
  {{- $zeros := sub 128 (join "" $halves | len) | max 16 | int }}
  {{- regexFind `^[01]{128}$` (join (repeat $zeros "0") $halves) }}
{{- end }}
{{- end }}

{{/* tarn.form.address refuses unspecified, broadcast, multicast, link-local and IPv4-mapped addresses. */}}
{{- define "tarn.form.address" -}}
{{- $_ := set . "value" (regexReplaceAll `^\[(.*)\]$` .value "${1}") }}
{{- $unusable := `^(0*|1{32}|1110.{28}|1{8}.{120}|1010100111111110.{16}|1111111010.{118}|0{80}1{16}.{32})$` }}
{{- if regexMatch $unusable (include "tarn.addressBits" .value) }}{{ include "tarn.refuse" . }}{{ end }}
{{- end }}

{{/* tarn.addressText is the inverse of tarn.addressBits. It shortens only the zeros at the end of an IPv6 address. */}}
{{- define "tarn.addressText" -}}
{{- $short := eq (len .) 32 }}
{{- $groups := list }}
{{- range regexFindAll (ternary `.{8}` `.{16}` $short) . -1 }}{{ $groups = append $groups (print "0b" . | int64 | printf (ternary "%d" "%x" $short)) }}{{ end }}
{{- ternary (join "." $groups) (regexReplaceAll `(^|:)0(:0)+$` (join ":" $groups) "::") $short }}
{{- end }}

{{- define "tarn.form.network" -}}
{{- $parts := splitList "/" .value }}
{{- $bits := include "tarn.addressBits" (first $parts) }}
{{- $length := last $parts | atoi }}
{{- if not (and $bits (regexMatch `^[^/]+/(0|[1-9]\d{0,2})$` .value) (le $length (len $bits))) }}{{ include "tarn.refuse" . }}{{ end }}
{{- $network := print (trunc $length $bits) (repeat (sub (len $bits) $length | int) "0") }}
{{- if ne $network $bits }}
  {{- fail (printf "%s is %q, which is an address in a network: write %s/%d" .key .value (include "tarn.addressText" $network) $length) }}
{{- end }}
{{- end }}

{{- define "tarn.form.source" }}{{ include (ternary "tarn.form.network" "tarn.form.address" (contains "/" .value)) . }}{{ end }}

{{- define "tarn.form.listener" -}}
{{- $host := regexReplaceAll `^\[|(%.+)?\]?:?\d+$` (lower .value) "" }}
{{- $literal := or (has $host (list "" "localhost")) (include "tarn.addressBits" $host) }}
{{- if not (and $literal (regexMatch `^((\[.*\]|[^:\[\]]*):)?\d+$` .value) (le (regexFind `\d+$` .value | atoi) 65535)) }}{{ include "tarn.refuse" . }}{{ end }}
{{- end }}

{{/* tarn.form.poolSelector reads "*", or terms whose keys and values match the rule's `label`. */}}
{{- define "tarn.form.poolSelector" -}}
{{- $term := replace "LABEL" .rule.label.match `\s*(!?\s*LABEL|LABEL\s*[!=]?=\s*LABEL)\s*` }}
{{- if not (regexMatch (printf `^(\*|(%s(,|$))+)$` $term) .value) }}{{ include "tarn.refuse" . }}{{ end }}
{{- end }}
