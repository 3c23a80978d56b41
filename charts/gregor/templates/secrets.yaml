{{- /* A Secret of passwords. An empty one keeps its installed value, or is generated. Takes (list $ SUFFIX PASSWORDS). */}}
{{- define "gregor.passwordSecret" }}
{{- $root := first . }}
{{- $name := print (include "gregor.name" $root) (index . 1) }}
{{- $installed := lookup "v1" "Secret" $root.Release.Namespace $name | dig "data" dict }}
{{- $data := dict }}
{{- /* Helm 3 removes no key from a kept Secret that it takes up again. An empty password admits no client. */}}
{{- if not (lookup "apps/v1" "StatefulSet" $root.Release.Namespace (include "gregor.name" $root) | toJson | contains (quote $name)) }}
{{- range keys $installed }}{{ $_ := set $data . "" }}{{ end }}
{{- end }}
{{- range $key, $password := last . }}
{{- if kindIs "string" $password }}
{{- /* Only a rendering without the cluster gets no list. It cannot keep a generated password, so a pod that restarts would be locked out. */}}
{{- if and (not $password) (not (get $installed $key)) (not (lookup "v1" "Secret" $root.Release.Namespace "")) }}
{{- fail (printf "the chart cannot see the cluster, as with Argo CD or helm template, so each rendering would put a new password into the Secret %s (key %s). Set auth.existingNodeSecret, and either auth.existingSecret or a password for each user in auth.users. To run without authentication, which was the default up to 0.8.0, set auth.enabled=false. For a preview, use --dry-run=server" $name $key) }}
{{- end }}
{{- $_ := coalesce (b64enc $password) (get $installed $key) (randAlphaNum 32 | b64enc) | set $data $key }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "gregor.metadata" (initial .) | nindent 2 }}
  annotations:
    # Passwords stay as the volumes do. The release may also go on to name this as its existing Secret.
    helm.sh/resource-policy: keep
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}

{{- /* A rendering for "offline" is only for that pod, which mounts the installed Secrets. */}}
{{- with and (not .Values.offline) .Values.auth }}
{{- if and .enabled (not .existingSecret) }}
{{- $users := deepCopy (.users | default dict) }}
{{- with include "gregor.metricsUser" $ }}{{ $_ := get $users . | default "" | set $users . }}{{ end }}
{{- include "gregor.passwordSecret" (list $ "-users" $users) }}
{{- end }}
{{- if and .enabled (not .existingNodeSecret) }}
{{- include "gregor.passwordSecret" (list $ "-node" (dict "password" "")) }}
{{- end }}
{{- end }}
