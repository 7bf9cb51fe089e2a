{{- define "ottla.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-ottla") (contains "ottla" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name -}}
{{- end -}}

{{/* A pod's address is POD.THIS. */}}
{{- define "ottla.podsDomain" -}}
{{ include "ottla.name" . }}-pods.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "ottla.bootstrapHost" -}}
{{ include "ottla.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "ottla.selector" -}}
app.kubernetes.io/name: ottla
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "ottla.labels" -}}
{{ include "ottla.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | replace "+" "_" | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "ottla.controllers" -}}
{{ int .Values.controllers | default (ternary 3 1 (ge (int .Values.replicas) 3)) }}
{{- end -}}

{{/* Nothing random and no lookup: every rendering has to give the same id. 21 hex digits and an A are Base64 of 16 bytes. */}}
{{- define "ottla.clusterId" -}}
{{ .Values.clusterId | default (printf "%sA" (printf "%s/%s" .Release.Namespace .Release.Name | sha256sum | trunc 21)) }}
{{- end -}}

{{- define "ottla.protocol" -}}
{{ if .Values.sasl.secretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end -}}

{{/* The names of the Secrets that the pods read at their start, with commas between. */}}
{{- define "ottla.secrets" -}}
{{- $names := list .Values.tls.secretName .Values.sasl.secretName -}}
{{- range .Values.extraEnv }}{{ $names = append $names (dig "valueFrom" "secretKeyRef" "name" "" .) }}{{ end -}}
{{- range .Values.extraVolumes }}{{ $names = append $names (dig "secret" "secretName" "" .) }}{{ end -}}
{{- $names | compact | uniq | join "," -}}
{{- end -}}

{{/* The Secret with the scrapers' token, or empty if none is needed. Pods notice a new token without a restart. */}}
{{- define "ottla.metricsSecret" -}}
{{- $config := dict -}}
{{- include "ottla.flatten" (list $config "" .Values.config) -}}
{{- $isSecured := or .Values.tls.secretName .Values.sasl.secretName (get $config "authorizer.class.name") -}}
{{- if (.Values.metrics).secretName -}}
{{ .Values.metrics.secretName }}
{{- else if and $isSecured ((.Values.metrics).serviceMonitor).enabled -}}
{{ include "ottla.name" . }}-metrics
{{- end -}}
{{- end -}}

{{/* Not empty if the chart makes an account. Unasked, it does not: an installed release may rely on `default`. */}}
{{- define "ottla.createsServiceAccount" -}}
{{- $account := .Values.serviceAccount | default dict -}}
{{- $isNeeded := or $account.annotations (and (.Values.rack).enabled (not $account.name)) -}}
{{- if ternary $account.create $isNeeded (kindIs "bool" $account.create) }}true{{ end -}}
{{- end -}}

{{/* Empty for the namespace's default account. */}}
{{- define "ottla.serviceAccount" -}}
{{- $own := ternary (include "ottla.name" .) "" (eq (include "ottla.createsServiceAccount" .) "true") -}}
{{- (.Values.serviceAccount).name | default $own -}}
{{- end -}}

{{/* The fields `image` and `imagePullPolicy` of a container. */}}
{{- define "ottla.image" -}}
{{- $tag := .Values.image.tag -}}
{{- if kindIs "float64" $tag -}}
  {{/* A number of a file: YAML has made 1 of 1.0, and rounds long ones. `--set` keeps all digits. */}}
  {{- if or (lt $tag 100.0) (ge $tag 9007199254740992.0) -}}
    {{- fail (printf "image.tag is the number %v, which may not be what was written. Put it in quotes." $tag) -}}
  {{- end -}}
  {{- $tag = int64 $tag -}}
{{- end -}}
{{- $tag = ternary "" (toString $tag) (kindIs "invalid" $tag) | default .Chart.AppVersion -}}
{{- with .Values.image -}}
image: {{ printf "%s:%s" .repository $tag | quote }}
imagePullPolicy: {{ .pullPolicy | default (ternary "IfNotPresent" "Never" (contains "/" .repository)) }}
{{- end -}}
{{- end -}}
