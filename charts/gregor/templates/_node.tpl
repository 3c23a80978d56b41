{{/* What a container needs to be the node of its ordinal. */}}
{{- define "gregor.nodeFields" -}}
env:
  - name: KAFKA_NODE_ID
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
  {{- range list "process.roles" "listeners" "advertised.listeners" }}
  - name: KAFKA_{{ replace "." "_" . | upper }}
    value: ${file:/etc/gregor/config/pods.properties:$(KAFKA_NODE_ID).{{ . }}}
  {{- end }}
  {{- if .Values.rackAwareness.enabled }}
  - name: KAFKA_BROKER_RACK
    {{- with .Values.rackAwareness.rack }}
    value: {{ quote . }}
    {{- else }}
    valueFrom:
      fieldRef:
        fieldPath: metadata.labels['topology.kubernetes.io/zone']
    {{- end }}
  {{- end }}
  {{- $bucket := .Values.bucket | default dict }}
  {{- with $secret := $bucket.existingSecret }}
  {{- $keys := list }}
  {{- range compact (list $bucket.url $bucket.replicationUrl) }}
  {{- $keys = concat $keys (ternary (list "AZURE_STORAGE_KEY") (list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" "AWS_SESSION_TOKEN") (hasPrefix "azblob:" .)) }}
  {{- end }}
  {{- range uniq $keys }}
  - name: {{ . }}
    valueFrom:
      secretKeyRef: {name: {{ quote $secret }}, key: {{ . }}, optional: {{ eq . "AWS_SESSION_TOKEN" }}}
  {{- end }}
  {{- end }}
  {{- with .Values.extraEnvVars }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/kafka/data}
  {{- include "gregor.mounts" . | nindent 2 }}
  {{- if .Values.auth.enabled }}
  - {name: node, mountPath: /etc/gregor/node, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* All volumes of a node but "data". */}}
{{- define "gregor.nodeVolumes" -}}
{{ include "gregor.volumes" (list . false) }}
{{- if .Values.auth.enabled }}
- name: node
  secret:
    secretName: {{ .Values.auth.existingNodeSecret | default (print (include "gregor.name" .) "-node") | quote }}
{{- end }}
{{- with .Values.extraVolumes }}
{{- toYaml . | nindent 0 }}
{{- end }}
{{- end }}

{{/* The resources of a node. Takes (list $ IS-DEDICATED-CONTROLLER). */}}
{{- define "gregor.nodeResources" -}}
{{- $values := (first .).Values -}}
resources:
  {{- ternary ($values.dedicatedControllers).resources dict (last .) | default $values.resources | toYaml | nindent 2 }}
{{- end }}

{{/* The arguments of the init container that restores. The first controller does the restore, for the brokers of this release. */}}
{{- define "gregor.restoreArgs" -}}
- chart-restore
- /etc/gregor/config/server.properties
- --node={{ if (.Values.dedicatedControllers).replicaCount }}{{ include "gregor.firstDedicatedID" . }}{{ else }}0{{ end }}
- --brokers={{ include "gregor.podCount" . | int | until | join "," }}
{{- with .Values.restore }}
- {{ print "--at=" .at | quote }}
{{- with .cluster }}
- {{ print "--cluster=" . | quote }}
{{- end }}
{{- if .drill }}
- --drill
{{- end }}
{{- if .takeOver }}
- --take-over
{{- end }}
{{- end }}
{{- end }}
