{{/* What values.schema.json cannot say: values that do not fit together, or do not fit what is installed. */}}
{{- define "ottla.refusals" -}}
{{- $name := include "ottla.name" . -}}
{{- $replicas := int .Values.replicas -}}
{{- $controllers := include "ottla.controllers" . -}}
{{- $external := .Values.external -}}

{{- if not (regexMatch "^[a-z][a-z0-9-]{0,44}$" $name) -}}
  {{- fail (printf "The name %s must begin with a letter, and have at most 45 of a-z, 0-9 and -. Set fullnameOverride." $name) -}}
{{- end -}}
{{- if gt (int $controllers) $replicas -}}
  {{- fail (printf "controllers is %s, and must be at most replicas, which is %d." $controllers $replicas) -}}
{{- end -}}
{{- if and .Values.acls.enabled (not .Values.sasl.secretName) -}}
  {{- fail "acls.enabled is true, which needs users: set sasl.secretName." -}}
{{- end -}}
{{- if and .Values.acls.superUsers (not .Values.acls.enabled) -}}
  {{- fail "acls.superUsers is set, but every user may do everything unless acls.enabled is true." -}}
{{- end -}}
{{- if and (ne .Values.tls.clientAuth "none") (not .Values.tls.secretName) -}}
  {{- fail (printf "tls.clientAuth is %s, which needs tls.secretName." .Values.tls.clientAuth) -}}
{{- end -}}

{{- if and (.Values.serviceAccount).annotations (not (include "ottla.createsServiceAccount" .)) -}}
  {{- fail "serviceAccount.annotations is set, which needs an account that the chart makes: set serviceAccount.create=true." -}}
{{- end -}}
{{- if and (.Values.rack).enabled (not (include "ottla.serviceAccount" .)) -}}
  {{- fail "rack.enabled is true, which needs an account that may read nodes: set serviceAccount.create=true, or serviceAccount.name." -}}
{{- end -}}
{{- with .Values.networkPolicy -}}
  {{- if and (or .clients .metrics) (not .enabled) -}}
    {{- fail "networkPolicy has clients or metrics, but everybody may connect unless networkPolicy.enabled is true." -}}
  {{- end -}}
{{- end -}}

{{- if $external.type -}}
  {{- if not (or .Values.sasl.secretName (eq .Values.tls.clientAuth "required") $external.allowAnonymous) -}}
    {{- fail (printf "external.type is %s, and anybody could connect. Set sasl.secretName, tls.clientAuth=required or external.allowAnonymous=true." $external.type) -}}
  {{- end -}}
  {{- if and (or $external.pods (eq $external.type "LoadBalancer")) (lt (len $external.pods) $replicas) -}}
    {{- fail (printf "external.pods has %d entries, and needs a host for each of the %d replicas." (len $external.pods) $replicas) -}}
  {{- end -}}
  {{- if and $external.sourceRanges (eq $external.type "NodePort") -}}
    {{- fail "external.sourceRanges is set, but keeps nobody from a NodePort. It needs external.type=LoadBalancer." -}}
  {{- end -}}
{{- end -}}

{{/* `helm template` sees nothing here. Then Kubernetes refuses the change, because the volumes' template is immutable. */}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{/* After an uninstall only the claims tell. Pod 0 would refuse to start, but new pods would begin an empty cluster. */}}
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name) -}}
{{- range append (dig "spec" "volumeClaimTemplates" list $installed) $claim -}}
  {{- $was := dig "metadata" "annotations" "ottla/controllers" $controllers . -}}
  {{- if ne $was $controllers -}}
    {{- fail (printf "controllers would change from %s to %s, which can lose the cluster's metadata. Set controllers=%s, and at least as many replicas." $was $controllers $was) -}}
  {{- end -}}
  {{- $id := include "ottla.clusterId" $ -}}
  {{- $was = dig "metadata" "annotations" "ottla/cluster-id" $id . -}}
  {{- if ne $was $id -}}
    {{- fail (printf "clusterId would change from %s to %s, and no pod would start. Set clusterId=%s." $was $id $was) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
