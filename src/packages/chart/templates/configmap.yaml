apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
data:
  server.properties: | {{- include "ottla.serverProperties" . | nindent 4 }}
  client.properties: | {{- include "ottla.clientProperties" . | nindent 4 }}
  start.sh: | {{- .Files.Get "start.sh" | nindent 4 }}
  {{- if (.Values.rack).enabled }}
  rack.sh: | {{- .Files.Get "rack.sh" | nindent 4 }}
  {{- end }}
