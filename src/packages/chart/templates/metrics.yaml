{{- $name := include "ottla.name" . -}}
{{- $labels := include "ottla.labels" . | fromYaml -}}
{{- $secret := include "ottla.metricsSecret" . -}}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-metrics
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  # The metrics of a pod that is not ready matter most.
  publishNotReadyAddresses: true
  selector: {{- include "ottla.selector" . | nindent 4 }}
  ports:
    - {name: http-metrics, port: 9404, targetPort: admin}
{{- if and $secret (not .Values.metrics.secretName) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
data:
  token: {{ lookup "v1" "Secret" .Release.Namespace $secret | dig "data" "token" (randAlphaNum 32 | b64enc) | quote }}
{{- end }}
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- merge dict .labels $labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "ottla.selector" $ | nindent 6 }}
      app.kubernetes.io/component: metrics
  # The label `job` is then "ottla".
  jobLabel: app.kubernetes.io/name
  endpoints:
    - port: http-metrics
      path: /metrics
      interval: {{ .interval }}
      {{- with $secret }}
      authorization:
        type: Bearer
        credentials: {name: {{ quote . }}, key: token}
      {{- end }}
{{- end }}
{{- end }}
{{- with .Values.metrics.prometheusRule }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- merge dict .labels $labels | toYaml | nindent 4 }}
spec: {{- $.Files.Get "alerts.yml" | required "metrics.prometheusRule.enabled is true, but the chart has no alerts.yml." | nindent 2 }}
{{- end }}
{{- end }}
