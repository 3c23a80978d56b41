{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
{{- $user := include "gregor.metricsUser" $ }}
{{- if $user }}
# A ServiceMonitor takes even the user's name from a Secret, and each key of the users' Secret is a user.
apiVersion: v1
kind: Secret
metadata:
  {{- include "gregor.metadata" (list $ "-metrics") | nindent 2 }}
data:
  username: {{ b64enc $user }}
---
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- merge (include "gregor.metadata" (list $ "") | fromYaml) (dict "labels" .labels) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "gregor.selector" $ | nindent 6 }}
  endpoints:
    # Only the headless service has this port, and it also lists pods that are not ready.
    - port: http
      path: /metrics
      interval: {{ quote .interval }}
    # The shipped alerts and dashboard also need the metrics under Kafka's names, such as lag and offline partitions.
    - port: http
      path: /metrics/kafka
      interval: {{ quote .interval }}
      {{- if or $user .basicAuthSecret }}
      basicAuth:
        {{- if $user }}
        username: {name: {{ print (include "gregor.name" $) "-metrics" | quote }}, key: username}
        password: {name: {{ include "gregor.usersSecret" $ | quote }}, key: {{ $user }}}
        {{- else }}
        username: {name: {{ quote .basicAuthSecret }}, key: username}
        password: {name: {{ quote .basicAuthSecret }}, key: password}
        {{- end }}
      {{- if include "gregor.httpRequires" (list $ "http.tls.required") }}
      scheme: https
      tlsConfig:
        serverName: {{ include "gregor.host" $ }}
        ca:
          secret: {name: {{ include "gregor.tlsSecret" $ | quote }}, key: ca.crt}
      {{- end }}
      {{- end }}
    {{- if ($.Values.dedicatedControllers).replicaCount }}
    - port: controller-http
      path: /metrics
      interval: {{ quote .interval }}
    {{- end }}
{{- end }}
{{- end }}
