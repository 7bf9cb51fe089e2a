{{- if (.Values.networkPolicy).enabled -}}
{{- $own := dict "podSelector" (dict "matchLabels" (include "ottla.selector" . | fromYaml)) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ottla.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
spec:
  podSelector: {{ toJson $own.podSelector }}
  policyTypes: [Ingress]
  ingress:
    # The release's own pods reach every port.
    - from: {{ list $own | toJson }}
    - ports: [{port: 9092}{{ if (.Values.schemaRegistry).enabled }}, {port: 8081}{{ end }}]
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson . }}
      {{- end }}
    - ports: [{port: 9404}]
      {{- with .Values.networkPolicy.metrics }}
      from: {{ toJson . }}
      {{- end }}
    {{- if .Values.external.type }}
    # A node port or a load balancer hides the client's address.
    - ports: [{port: 9094}]
    {{- end }}
{{- end }}
