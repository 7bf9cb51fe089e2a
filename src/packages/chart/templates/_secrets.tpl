{{/*
Takes (list ROOT GIVEN), and fails if GIVEN has a secret. keys.yaml is generated from the types of Ottla's keys.
A key of the object store that it does not know counts as a secret, so a new one cannot slip through.
*/}}
{{- define "ottla.refuseSecrets" -}}
{{- $types := (index . 0).Files.Get "keys.yaml" | required "The chart has no keys.yaml." | fromYaml -}}
{{- $given := index . 1 -}}
{{- $prefix := get $given "remote.log.storage.manager.impl.prefix" | default "rsm.config." -}}
{{- range $key, $value := $given -}}
  {{- $text := toString $value -}}

  {{/* A key of somebody's own plugin has no type here, and only its name tells. */}}
  {{- $isSecret := regexMatch "(password|secret|secret\\.key|keystore\\.key|jaas\\.config)$" $key -}}
  {{- range $types.passwords -}}
    {{- $isSecret = or $isSecret (hasSuffix (print "." .) (print "." $key)) -}}
  {{- end -}}
  {{- range list "rsm.config.storage." (print $prefix "storage.") -}}
    {{- $isSecret = or $isSecret (and (hasPrefix . $key) (not (has (trimPrefix . $key) $types.plainOfStore))) -}}
  {{- end -}}

  {{/* A URL may have a password before its host, or a token in its query. Variables and ports are neither. */}}
  {{- if hasSuffix ".url" $key -}}
    {{- $url := regexReplaceAll "\\$\\{[^}]*\\}" $text "" -}}
    {{- $hasPassword := regexMatch "://[^/]*:[^@]+@" (regexReplaceAll ":[0-9]+/" $url "/") -}}
    {{- $hasToken := regexMatch "(?i)\\?.*(sig|signature|key|token|secret|password)=[^&]" $url -}}
    {{- $isSecret = or $isSecret $hasPassword $hasToken -}}
  {{- end -}}

  {{- $isVariable := regexMatch "^(\\$\\{(env|directory):[^}]+\\})?$" $text -}}
  {{- $isBareModule := regexMatch "^[\\w.]+ required *;$" $text -}}
  {{/* Kafka gives certificates the type of passwords, but they are public. */}}
  {{- $isCertificate := and (regexMatch "certificate(s|\\.chain)$" $key) (not (contains "PRIVATE KEY" $text)) -}}
  {{/* Azure's connection string may have a variable in place of its key, or no key at all. */}}
  {{- $isKeyless := and (hasSuffix ".connection.string" $key) (contains "=" $text) (not (regexMatch "(?i)(key|sig|signature) *= *[^$ ]" $text)) -}}
  {{- if and $isSecret (not (or $isVariable $isBareModule $isCertificate $isKeyless)) -}}
    {{- fail (printf "config has %s, whose value may be a secret, and would be readable in a ConfigMap. Put it into a Secret, name that in extraEnv, and write ${env:NAME}." $key) -}}
  {{- end -}}
{{- end -}}
{{- end -}}
