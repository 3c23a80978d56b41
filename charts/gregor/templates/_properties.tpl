{{/* The keys that follow from the chart's objects, as YAML. "config" may not set them. */}}
{{- define "gregor.fixedKeys" -}}
{{- $protocol := include "gregor.protocol" . }}
{{- $voters := list }}
{{- /* The metadata has the addresses of the voters as they were first written, also with a final dot. */}}
{{- $domain := print (include "gregor.podDomain" .) (regexFind `\.$` .Values.clusterDomain) }}
{{- range until (include "gregor.combinedCount" . | int) }}
{{- $voters = append $voters (printf "%d@%s-%d.%s:9093" . (include "gregor.name" $) . $domain) }}
{{- end }}
{{- range until (include "gregor.dedicatedCount" . | int) }}
{{- $id := include "gregor.firstDedicatedID" $ | add . }}
{{- $voters = append $voters (printf "%d@%s-controller-%d.%s:9093" $id (include "gregor.name" $) $id (include "gregor.controllerDomain" $)) }}
{{- end }}
controller.quorum.voters: {{ join "," $voters }}
controller.listener.names: CONTROLLER
inter.broker.listener.name: INTERNAL
listener.security.protocol.map: CLIENT:{{ $protocol }},CONTROLLER:{{ $protocol }},INTERNAL:{{ $protocol }},EXTERNAL:{{ $protocol }}
log.dirs: /var/lib/kafka/data
http.address: 0.0.0.0:9644
{{- if (.Values.http).requireTLS }}
http.tls.required: true
{{- end }}
{{- if (.Values.http).requireLoginForMetrics }}
http.metrics.login.required: true
{{- end }}
{{- with (.Values.bucket).url }}
remote.storage.url: {{ quote . }}
{{- if kindIs "bool" $.Values.bucket.backup }}
remote.backup.enable: {{ $.Values.bucket.backup }}
{{- end }}
{{- end }}
{{- with (.Values.bucket).replicationUrl }}
bucket.replication.url: {{ quote . }}
{{- end }}
config.providers: env,file,dir
config.providers.env.class: org.apache.kafka.common.config.provider.EnvVarConfigProvider
config.providers.file.class: org.apache.kafka.common.config.provider.FileConfigProvider
config.providers.dir.class: org.apache.kafka.common.config.provider.DirectoryConfigProvider
{{- /* A drill has only what it restores: an empty topic would hide that the backup lacks it. */}}
{{- with and (not (.Values.restore).drill) .Values.provisioning.topics }}
{{- $topics := list }}
{{- range . }}
{{- $topic := printf "%s:%d:%d:%s" .name (.partitions | default -1 | int) (.replicationFactor | default -1 | int) (dig "config" "cleanup.policy" "" .) }}
{{- range $key, $value := omit (.config | default dict) "cleanup.policy" }}
{{- $topic = printf "%s:%s=%s" $topic $key (include "gregor.scalar" $value) }}
{{- end }}
{{- $topics = append $topics $topic }}
{{- end }}
create.topics: {{ join "," $topics | quote }}
{{- end }}
{{- if .Values.tls.enabled }}
ssl.keystore.type: PEM
ssl.keystore.location: /etc/gregor/tls/tls-combined.pem
ssl.truststore.type: PEM
ssl.truststore.location: /etc/gregor/tls/ca.crt
{{- end }}
{{- if .Values.auth.enabled }}
users.dir: /etc/gregor/users
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: "User:gregor-node{{ range .Values.auth.superUsers }};User:{{ . }}{{ end }}"
{{- with include "gregor.acls" . }}
create.acls: {{ quote . }}
{{- end }}
sasl.mechanism.inter.broker.protocol: PLAIN
sasl.mechanism.controller.protocol: PLAIN
{{- range list "internal" "controller" }}
listener.name.{{ . }}.sasl.enabled.mechanisms: PLAIN
listener.name.{{ . }}.plain.sasl.jaas.config: >-
  org.apache.kafka.common.security.plain.PlainLoginModule required username="gregor-node"
  password="${dir:/etc/gregor/node:password}" user_gregor-node="${dir:/etc/gregor/node:password}";
{{- end }}
{{- else if .Values.tls.enabled }}
listener.name.internal.ssl.client.auth: required
listener.name.controller.ssl.client.auth: required
{{- end }}
{{- end }}

{{/* auth.acls and the ACL of the ServiceMonitor, in the form of create.acls. */}}
{{- define "gregor.acls" -}}
{{- $acls := list }}
{{- range $acl := .Values.auth.acls }}
{{- $pattern := ternary "PREFIXED" "LITERAL" (.prefixed | default false) }}
{{- $resource := "Cluster:LITERAL:kafka-cluster" }}
{{- with .topic }}{{ $resource = printf "Topic:%s:%s" $pattern . }}{{ end }}
{{- with .group }}{{ $resource = printf "Group:%s:%s" $pattern . }}{{ end }}
{{- with .transactionalId }}{{ $resource = printf "TransactionalId:%s:%s" $pattern . }}{{ end }}
{{- with .subject }}{{ $resource = eq . "*" | ternary "Topic:PREFIXED:_schemas/" (printf "Topic:%s:_schemas/%s" $pattern .) }}{{ end }}
{{- range .operations }}
{{- $acls = append $acls (printf "%s User:%s %s %s" (ternary "Deny" "Allow" ($acl.deny | default false)) $acl.user . $resource) }}
{{- end }}
{{- end }}
{{- with include "gregor.metricsUser" . }}
{{- $acls = append $acls (printf "Allow User:%s Describe Cluster:LITERAL:kafka-cluster" .) }}
{{- end }}
{{- join ";" $acls }}
{{- end }}

{{/* The keys that "config" may replace, as YAML. */}}
{{- define "gregor.defaultKeys" -}}
controller.quorum.auto.join.enable: true
metadata.etcd.form.with.all.voters: true
min.insync.replicas: {{ min .Values.replicaCount 2 }}
{{- include "gregor.httpKeys" . }}
{{- if .Values.tls.enabled }}
ssl.allow.san.changes: true
{{- end }}
{{- if .Values.auth.enabled }}
{{- /* Otherwise "kubectl logs" and "kubectl port-forward" would be enough to become a super user. */}}
console.login.link: "off"
sasl.enabled.mechanisms: SCRAM-SHA-256,SCRAM-SHA-512
{{- range ternary (list "client" "external") (list "client") .Values.externalAccess.enabled }}
listener.name.{{ . }}.scram-sha-256.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
listener.name.{{ . }}.scram-sha-512.sasl.jaas.config: org.apache.kafka.common.security.scram.ScramLoginModule required;
{{- end }}
{{- else }}
{{- /* auth.enabled=false is the operator's choice, so the nodes also start if the metadata has ACLs. */}}
authorizer.class.name: ""
{{- end }}
{{- end }}

{{- define "gregor.serverProperties" -}}
{{- $keys := include "gregor.defaultKeys" . | fromYaml }}
{{- range list .Values.config (include "gregor.fixedKeys" . | fromYaml) }}
{{- range $key, $value := . }}{{ $_ := set $keys $key $value }}{{ end }}
{{- end }}
{{- range $key, $value := $keys }}
{{ $key }}={{ include "gregor.scalar" $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" }}
{{- end }}
{{- end }}

{{/* What differs from pod to pod. Takes (list $ NUMBER-OF-PODS). */}}
{{- define "gregor.podProperties" -}}
{{- $root := first . }}
{{- $external := $root.Values.externalAccess.enabled }}
{{- range until (last . | int) }}
{{- $controller := lt . (include "gregor.combinedCount" $root | int) }}
{{- $host := printf "%s-%d.%s" (include "gregor.name" $root) . (include "gregor.podDomain" $root) }}
{{ . }}.process.roles=broker{{ if $controller }},controller{{ end }}
{{ . }}.listeners=CLIENT://:9092,INTERNAL://:9094{{ if $controller }},CONTROLLER://:9093{{ end }}{{ if $external }},EXTERNAL://:9095{{ end }}
{{ . }}.advertised.listeners=CLIENT://{{ $host }}:9092,INTERNAL://{{ $host }}:9094{{ if $external }},EXTERNAL://{{ include "gregor.externalAddress" (list $root .) }}{{ end }}
{{- end }}
{{- range until (include "gregor.dedicatedCount" $root | int) }}
{{- $id := include "gregor.firstDedicatedID" $root | add . }}
{{ $id }}.process.roles=controller
{{ $id }}.listeners=CONTROLLER://:9093
{{ $id }}.advertised.listeners=CONTROLLER://{{ include "gregor.name" $root }}-controller-{{ $id }}.{{ include "gregor.controllerDomain" $root }}:9093
{{- end }}
{{- end }}

{{/* For tools that run in the pods. */}}
{{- define "gregor.clientProperties" -}}
bootstrap.servers={{ include "gregor.host" . }}:9092
security.protocol={{ include "gregor.protocol" . }}
{{- if .Values.tls.enabled }}
ssl.truststore.type=PEM
ssl.truststore.location=/etc/gregor/tls/ca.crt
{{- end }}
{{- if .Values.auth.enabled }}
{{- $user := first .Values.auth.superUsers }}
config.providers=dir
config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="{{ $user }}" password="${dir:/etc/gregor/users:{{ $user }}}";
{{- end }}
{{- end }}
