{{- with .Values.offline }}
{{- $name := include "gregor.name" $ }}
{{- $dedicated := ge (int .ordinal) (include "gregor.firstDedicatedID" $ | int) }}
{{- if lookup "v1" "ConfigMap" $.Release.Namespace $name }}
{{- fail "offline is only for helm template: see docs/kubernetes.md" }}
{{- end }}
# Runs one command with the volume and the settings of a node that is stopped.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-offline
  namespace: {{ quote $.Release.Namespace }}
  labels:
    apps.kubernetes.io/pod-index: {{ int .ordinal | quote }}
    {{- with $.Values.podLabels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "gregor.podFields" $ | nindent 2 }}
  {{- with include "gregor.serviceAccountName" $ }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  restartPolicy: Never
  containers:
    - name: gregor
      {{- include "gregor.containerFields" $ | nindent 6 }}
      args: {{ append .args "/etc/gregor/config/server.properties" | toJson }}
      {{- include "gregor.nodeFields" $ | nindent 6 }}
      {{- include "gregor.nodeResources" (list $ $dedicated) | nindent 6 }}
  volumes:
    {{- include "gregor.nodeVolumes" $ | nindent 4 }}
    - name: data
      persistentVolumeClaim:
        claimName: data-{{ $name }}{{ if $dedicated }}-controller{{ end }}-{{ int .ordinal }}
{{- end }}
