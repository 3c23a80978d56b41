{{- /* Only Helm itself sees the installed release. Under Argo CD or "helm template" nothing is rendered here, and the check rejects the change. */}}
{{- $name := include "gregor.name" . }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "pods.properties" "" }}
{{- $going := list }}
{{- range regexFindAll `(?m)^[0-9]+\.process\.roles=broker$` $installed -1 }}
{{- $id := regexFind "^[0-9]+" . }}
{{- if ge (int $id) (include "gregor.podCount" $ | int) }}{{ $going = append $going $id }}{{ end }}
{{- end }}
{{- /* A cluster that is down cannot drain, and fewer pods may be what heals it. "helm upgrade --reuse-values" may bring no broker.drain. */}}
{{- if and $going (dig "drain" true .Values.broker) (lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "status" "readyReplicas" 0) }}
{{- range $job := list "drain" "unregister" }}
---
# Its pod lacks the nodes' labels, so that no service and no disruption budget counts it.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job }}
  namespace: {{ quote $.Release.Namespace }}
  {{- $labels := merge (include "gregor.hookLabel" $ | fromYaml) (omit ($.Values.commonLabels | default dict) "app.kubernetes.io/name") }}
  labels:
    {{- toYaml $labels | nindent 4 }}
  annotations:
    helm.sh/hook: {{ eq $job "drain" | ternary "pre-upgrade" "post-upgrade" }}
    # The check runs after the drain, and rejects the upgrade if a replica is left.
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A rejected drain should end the upgrade at once. The removal begins while the upgrade may be restarting pods, and a
  # repeated upgrade would not run it again.
  backoffLimit: {{ eq $job "drain" | ternary 0 5 }}
  template:
    metadata:
      labels:
        {{- toYaml $labels | nindent 8 }}
      annotations:
        # A sidecar would keep the pod from ending.
        sidecar.istio.io/inject: "false"
        linkerd.io/inject: disabled
    spec:
      {{- include "gregor.podFields" $ | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: {{ $job }}
          {{- include "gregor.containerFields" $ | nindent 10 }}
          args:
            - broker
            {{- if eq $job "drain" }}
            - drain
            - --wait
            - --if-registered
            {{- else }}
            - remove
            {{- end }}
            - --config=/etc/gregor/config/client.properties
            - --timeout=1m
            {{- range $going }}
            - {{ quote . }}
            {{- end }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {cpu: 500m, memory: 128Mi}
          volumeMounts:
            {{- include "gregor.mounts" $ | nindent 12 }}
      volumes:
        {{- include "gregor.volumes" (list $ true) | nindent 8 }}
{{- end }}
{{- end }}
