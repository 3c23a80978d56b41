{{/* What port 9644 requires, as YAML. Both keys are written out, so that an older image has the same rules during a rolling update. */}}
{{- define "gregor.httpKeys" -}}
{{- $http := .Values.http | default dict }}
{{- if or .Values.tls.enabled (hasKey $http "requireTLS") }}
http.tls.required: {{ dig "requireTLS" true $http }}
{{- end }}
{{- if or .Values.auth.enabled (hasKey $http "requireLoginForMetrics") }}
http.metrics.login.required: {{ dig "requireLoginForMetrics" true $http }}
{{- end }}
{{- end }}

{{/* "true" if a key of gregor.httpKeys is in force, and otherwise empty. Takes (list $ KEY). */}}
{{- define "gregor.httpRequires" -}}
{{- $root := first . }}
{{- $default := include "gregor.httpKeys" $root | fromYaml | dig (last .) false }}
{{- if $root.Values.config | default dict | dig (last .) $default | toString | lower | eq "true" }}true{{ end }}
{{- end }}

{{/* The user that the chart creates for the ServiceMonitor, or empty if it needs none. */}}
{{- define "gregor.metricsUser" -}}
{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if and .Values.auth.enabled $monitor.enabled (not $monitor.basicAuthSecret) (include "gregor.httpRequires" (list . "http.metrics.login.required")) -}}
gregor-metrics
{{- end }}
{{- end }}
