{{/* What all nodes have in common. start.sh adds the rest. */}}
{{- define "ottla.serverProperties" -}}
{{- $protocol := include "ottla.protocol" . -}}
{{- $copies := min 3 (int .Values.replicas) -}}
{{- $inSync := ternary 2 1 (eq $copies 3) -}}

{{/* `config` may replace these. A node waits long for the controllers, because their volumes can take minutes. */}}
{{- $defaults := dict
  "default.replication.factor" $copies
  "min.insync.replicas" $inSync
  "offsets.topic.replication.factor" $copies
  "transaction.state.log.replication.factor" $copies
  "transaction.state.log.min.isr" $inSync
  "share.coordinator.state.topic.replication.factor" $copies
  "share.coordinator.state.topic.min.isr" $inSync
  "initial.broker.registration.timeout.ms" 600000
  "config.providers.directory.param.allowed.paths" "/etc/ottla,/run/ottla"
-}}
{{- $variables := list -}}
{{- range .Values.extraEnv }}{{ $variables = append $variables (regexQuoteMeta .name) }}{{ end -}}
{{- $own := dict
  "controller.listener.names" "CONTROLLER"
  "inter.broker.listener.name" "INTERNAL"
  "listener.security.protocol.map" (replace "*" $protocol "INTERNAL:*,CLIENT:*,CONTROLLER:*,EXTERNAL:*")
  "config.providers" "directory,env"
  "config.providers.directory.class" "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
  "config.providers.env.class" "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
  "config.providers.env.param.allowlist.pattern" (printf "^(%s)$" (join "|" $variables))
-}}

{{- if .Values.tls.secretName -}}
  {{- $_ := merge $own (include "ottla.stores" . | fromYaml) -}}
  {{- range list "client" "external" -}}
    {{- $_ := set $own (printf "listener.name.%s.ssl.client.auth" .) $.Values.tls.clientAuth -}}
  {{- end -}}
  {{- range list "internal" "controller" -}}
    {{- $_ := set $own (printf "listener.name.%s.ssl.client.auth" .) "required" -}}
  {{- end -}}
{{- end -}}

{{- if .Values.sasl.secretName -}}
  {{- $_ := set $own "sasl.enabled.mechanisms" "PLAIN" -}}
  {{- $_ := set $own "sasl.mechanism.inter.broker.protocol" "PLAIN" -}}
  {{- $_ := set $own "sasl.mechanism.controller.protocol" "PLAIN" -}}
  {{- range list "internal" "controller" -}}
    {{- $_ := set $own (printf "listener.name.%s.plain.sasl.jaas.config" .) "${directory:/run/ottla:nodes.jaas}" -}}
  {{- end -}}
  {{- range $listener := list "client" "external" -}}
    {{- $_ := set $defaults (printf "listener.name.%s.sasl.enabled.mechanisms" $listener) $.Values.sasl.mechanisms -}}
    {{- range $.Values.sasl.mechanisms -}}
      {{- $scram := "org.apache.kafka.common.security.scram.ScramLoginModule required;" -}}
      {{- $module := ternary "${directory:/run/ottla:clients.jaas}" $scram (eq . "PLAIN") -}}
      {{- $_ := set $own (printf "listener.name.%s.%s.sasl.jaas.config" $listener (lower .)) $module -}}
    {{- end -}}
  {{- end -}}
{{- end -}}

{{- if .Values.acls.enabled -}}
  {{- $_ := set $own "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer" -}}
  {{- $_ := set $own "super.users" (prepend .Values.acls.superUsers "User:ottla-nodes" | join ";") -}}
{{- end -}}

{{- $given := dict -}}
{{- include "ottla.flatten" (list $given "" .Values.config) -}}
{{- include "ottla.refuseSecrets" (list . $given) -}}
{{- if and (.Values.rack).enabled (hasKey $given "broker.rack") -}}
  {{- fail "config has broker.rack, and rack.enabled is true, which sets it too. Remove one of them." -}}
{{- end -}}
{{- range $key, $value := $given -}}
  {{- $isOwn := regexMatch "^((node|broker)\\.id|process\\.roles|ssl\\.client\\.auth|(advertised\\.)?listeners|(metadata\\.)?log\\.dirs?|controller\\.quorum\\.(voters|bootstrap\\.servers|auto\\.join\\.enable))$" $key -}}
  {{- if or $isOwn (hasKey $own $key) -}}
    {{- fail (printf "config has %s, which the chart sets itself. Remove it: values.yaml has the chart's own settings." $key) -}}
  {{- end -}}
  {{- if and (regexMatch "(replication\\.factor|min\\.isr|min\\.insync\\.replicas)$" $key) (gt (int $value) (int $.Values.replicas)) -}}
    {{- fail (printf "config has %s=%d, which must be at most replicas, which is %d." $key (int $value) (int $.Values.replicas)) -}}
  {{- end -}}
  {{- $_ := set $defaults $key $value -}}
{{- end -}}
{{- include "ottla.lines" $defaults }}
{{ include "ottla.lines" $own -}}
{{- end -}}

{{/* For Kafka's tools inside a pod, which act as a node. */}}
{{- define "ottla.clientProperties" -}}
{{- $keys := dict
  "security.protocol" (include "ottla.protocol" .)
  "config.providers" "directory"
  "config.providers.directory.class" "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
-}}
{{- if .Values.tls.secretName }}{{ $_ := merge $keys (include "ottla.stores" . | fromYaml) }}{{ end -}}
{{- if .Values.sasl.secretName -}}
  {{- $_ := merge $keys (dict "sasl.mechanism" "PLAIN" "sasl.jaas.config" "${directory:/run/ottla:nodes.jaas}") -}}
{{- end -}}
{{- include "ottla.lines" $keys -}}
{{- end -}}

{{- define "ottla.stores" -}}
ssl.keystore.type: PEM
ssl.keystore.key: ${directory:/etc/ottla/tls:tls.key}
ssl.keystore.certificate.chain: ${directory:/etc/ottla/tls:tls.crt}
ssl.truststore.type: PEM
ssl.truststore.location: /etc/ottla/tls/ca.crt
{{- end -}}

{{/* Takes (list INTO PREFIX MAP). `--set config.log.retention.hours=1` makes nested maps, which become one key. */}}
{{- define "ottla.flatten" -}}
{{- $into := index . 0 -}}
{{- $prefix := index . 1 -}}
{{- range $key, $value := index . 2 -}}
  {{- if kindIs "map" $value -}}
    {{- include "ottla.flatten" (list $into (print $prefix $key ".") $value) -}}
  {{- else if not (kindIs "invalid" $value) -}}
    {{- $_ := set $into (print $prefix $key) $value -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* A map as lines of a properties file. */}}
{{- define "ottla.lines" -}}
{{- $lines := list -}}
{{- range $key, $value := . -}}
  {{- if not (regexMatch "^[A-Za-z0-9._-]+$" $key) -}}
    {{- fail (printf "config has the key %q. A key has only letters, digits, dots, dashes and underscores." $key) -}}
  {{- end -}}
  {{- $text := toString $value -}}
  {{- if kindIs "slice" $value -}}
    {{- $text = join "," $value -}}
  {{- else if kindIs "float64" $value -}}
    {{/* Helm reads every number of a file as a float, and would print 604800000 as 6.048e+08. */}}
    {{- if ge $value 9007199254740992.0 -}}
      {{- fail (printf "config has %s=%v, which Helm has rounded. Put the number in quotes." $key $value) -}}
    {{- end -}}
    {{- $text = toJson $value -}}
  {{- end -}}
  {{/* The file is read as ISO 8859-1. Go's escapes are those of Java, but for the characters that are refused. */}}
  {{- if regexMatch "[^\\t\\n\\r -~\\x{80}-\\x{ffff}]" $text -}}
    {{- fail (printf "config has %s with a control character or one beyond U+FFFF. Put the value into extraEnv, and write ${env:NAME}." $key) -}}
  {{- end -}}
  {{- $lines = append $lines (printf "%s=%s" $key (printf "%+q" $text | trimPrefix "\"" | trimSuffix "\"")) -}}
{{- end -}}
{{- join "\n" $lines -}}
{{- end -}}
