{{- include "ottla.refusals" . -}}
{{- $name := include "ottla.name" . -}}
{{- $secrets := include "ottla.secrets" . -}}
{{- $metricsSecret := include "ottla.metricsSecret" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "ottla.labels" . | nindent 4 }}
  {{- with $secrets }}
  annotations:
    # Where Stakater's Reloader is installed, it restarts the pods when one of these changes.
    secret.reloader.stakater.com/reload: {{ quote . }}
  {{- end }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-pods
  # No pod is ready before a majority of the controllers runs. An update still takes one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {{- include "ottla.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "ottla.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        ottla/configuration: {{ (include (print .Template.BasePath "/configmap.yaml") . | fromYaml).data | toJson | sha256sum | quote }}
        {{- with $secrets }}
        {{- $versions := list }}
        {{- range splitList "," . }}
        {{- $versions = append $versions (lookup "v1" "Secret" $.Release.Namespace . | dig "metadata" "resourceVersion" "") }}
        {{- end }}
        # Versions, because a checksum would let passwords be guessed.
        ottla/secrets: {{ join "," $versions | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- with include "ottla.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      # A Service whose name begins with "kafka" would make variables that look like Kafka's settings.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- $others := dict "matchLabels" (include "ottla.selector" . | fromYaml) | toJson }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else if eq .Values.antiAffinity "required" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: {{ $others }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {{ $others }}
        {{- end }}
      topologySpreadConstraints:
        {{- if .Values.topologySpreadConstraints }}
        {{- toYaml .Values.topologySpreadConstraints | nindent 8 }}
        {{- else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {{ $others }}
        {{- end }}
      {{- if (.Values.rack).enabled }}
      initContainers:
        - name: rack
          {{- include "ottla.image" . | nindent 10 }}
          command: [/bin/bash, /etc/ottla/chart/rack.sh]
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: RACK_LABEL
              value: {{ .Values.rack.nodeLabel | default "topology.kubernetes.io/zone" | quote }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: chart, mountPath: /etc/ottla/chart, readOnly: true}
            - {name: run, mountPath: /run/ottla}
            - {name: tmp, mountPath: /tmp}
            - {name: rack-account, mountPath: /etc/ottla/account, readOnly: true}
      {{- end }}
      containers:
        - name: ottla
          {{- include "ottla.image" . | nindent 10 }}
          command: [/bin/bash, /etc/ottla/chart/start.sh]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: PODS_DOMAIN
              value: {{ include "ottla.podsDomain" . | quote }}
            # Not in the ConfigMap, which an upgrade changes even if Kubernetes then rejects the StatefulSet.
            - name: CLUSTER_ID
              value: {{ include "ottla.clusterId" . | quote }}
            - name: CONTROLLERS
              value: {{ include "ottla.controllers" . | quote }}
            # For Kafka's tools in `kubectl exec`, with /etc/ottla/chart/client.properties.
            - name: BOOTSTRAP
              value: $(POD_NAME).$(PODS_DOMAIN):9091
            {{- if (.Values.schemaRegistry).enabled }}
            - name: OTTLA_SCHEMA_REGISTRY
              value: "8081"
            {{- end }}
            {{- if $metricsSecret }}
            - name: OTTLA_METRICS_TOKEN_FILE
              value: /etc/ottla/metrics/token
            {{- end }}
            {{- with .Values.external }}
            {{- if .type }}
            {{- $hosts := list }}
            {{- range .pods }}{{ $hosts = append $hosts .host }}{{ end }}
            - name: HOST_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - name: EXTERNAL_TYPE
              value: {{ .type }}
            - name: EXTERNAL_HOSTS
              value: {{ join " " $hosts | quote }}
            - name: EXTERNAL_PORT
              value: {{ ternary .firstNodePort .port (eq .type "NodePort") | int | quote }}
            {{- end }}
            {{- end }}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: internal, containerPort: 9091}
            - {name: client, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            {{- if .Values.external.type }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- if (.Values.schemaRegistry).enabled }}
            - {name: schema-registry, containerPort: 8081}
            {{- end }}
            - {name: admin, containerPort: 9404}
          # A pod is not ready, and so no other pod is updated or evicted, until its replicas are back in sync. Copying a
          # lost volume can take hours, so it has a day. As the readiness probe, this would take brokers out of the
          # Service that only lag.
          startupProbe:
            httpGet: {path: /in-sync, port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 43200
          readinessProbe:
            httpGet: {path: /ready, port: admin}
            periodSeconds: 5
            timeoutSeconds: 5
          livenessProbe:
            httpGet: {path: /health, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A failed startup logs the reason in its last line.
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/kafka/data}
            - {name: chart, mountPath: /etc/ottla/chart, readOnly: true}
            - {name: run, mountPath: /run/ottla}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/ottla/tls, readOnly: true}
            {{- end }}
            {{- if .Values.sasl.secretName }}
            - {name: users, mountPath: /etc/ottla/users, readOnly: true}
            {{- end }}
            {{- if $metricsSecret }}
            - {name: metrics-token, mountPath: /etc/ottla/metrics, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: chart
          configMap: {name: {{ $name }}}
        - name: run
          emptyDir: {medium: Memory}
        - name: tmp
          emptyDir: {}
        {{- if (.Values.rack).enabled }}
        - name: rack-account
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 600}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- with .Values.tls.secretName }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 288 # 0440
            # Named, so that Kubernetes says which one is missing.
            items:
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
              - {key: ca.crt, path: ca.crt}
        {{- end }}
        {{- with .Values.sasl.secretName }}
        - name: users
          secret:
            secretName: {{ quote . }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- with $metricsSecret }}
        - name: metrics-token
          secret:
            secretName: {{ quote . }}
            defaultMode: 288 # 0440
            items:
              - {key: token, path: token}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        # These two must never change, and Kubernetes rejects every change here.
        annotations:
          ottla/controllers: {{ include "ottla.controllers" . | quote }}
          ottla/cluster-id: {{ include "ottla.clusterId" . | quote }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
