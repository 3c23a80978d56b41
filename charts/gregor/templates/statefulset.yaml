{{- /* Takes (list $ IS-DEDICATED-CONTROLLER). */}}
{{- define "gregor.statefulSet" }}
{{- $dedicated := last . }}
{{- $suffix := ternary "-controller" "" $dedicated }}
{{- with first . }}
{{- $selector := include (ternary "gregor.controllerSelector" "gregor.selector" $dedicated) . }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "gregor.metadata" (list . $suffix) | nindent 2 }}
spec:
  serviceName: {{ include "gregor.name" . }}{{ $suffix }}-headless
  replicas: {{ include (ternary "gregor.dedicatedCount" "gregor.podCount" $dedicated) . }}
  {{- if $dedicated }}
  ordinals:
    start: {{ include "gregor.firstDedicatedID" . }}
  {{- end }}
  # No pod is ready before a majority of the controllers runs.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (fromYaml $selector) (.Values.podLabels | default dict) (include "gregor.labels" . | fromYaml) | toYaml | nindent 8 }}
      annotations:
        {{- /* The checksum leaves out the brokers of broker.replicaCount, so that adding one restarts no pod. */}}
        checksum/config: {{ print (include "gregor.serverProperties" .) (include "gregor.podProperties" (list . .Values.replicaCount)) | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "gregor.podFields" . | nindent 6 }}
      {{- with include "gregor.serviceAccountName" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- $selector | nindent 14 }}
        {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- else }}
      # A second spread constraint would be ignored on nodes without a zone.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- $selector | nindent 20 }}
      {{- end }}
      {{- /* Only the StatefulSet with the controllers restores. */}}
      {{- if and (.Values.restore).at (or $dedicated (not (.Values.dedicatedControllers).replicaCount)) }}
      initContainers:
        - name: restore
          {{- include "gregor.containerFields" . | nindent 10 }}
          args:
            {{- include "gregor.restoreArgs" . | nindent 12 }}
          {{- include "gregor.nodeFields" . | nindent 10 }}
          {{- include "gregor.nodeResources" (list . $dedicated) | nindent 10 }}
      {{- end }}
      containers:
        - name: gregor
          {{- include "gregor.containerFields" . | nindent 10 }}
          args: [start, /etc/gregor/config/server.properties]
          ports:
            - {name: client, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: internal, containerPort: 9094}
            {{- if .Values.externalAccess.enabled }}
            - {name: external, containerPort: 9095}
            {{- end }}
            - {name: registry, containerPort: 8081}
            - {name: http, containerPort: 9644}
          {{- include "gregor.nodeFields" . | nindent 10 }}
          {{- include "gregor.nodeResources" (list . $dedicated) | nindent 10 }}
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          lifecycle:
            preStop:
              httpGet:
                path: /prestop?wait={{ sub .Values.terminationGracePeriodSeconds 60 }}s
                port: http
      volumes:
        {{- include "gregor.nodeVolumes" . | nindent 8 }}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .Values.persistence.annotations }}
        annotations:
          {{- toYaml . | nindent 10 }}
        {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with coalesce .Values.persistence.storageClass (.Values.global).storageClass (.Values.global).defaultStorageClass }}
        storageClassName: {{ eq . "-" | ternary "" . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ ternary (.Values.dedicatedControllers).size "" $dedicated | default .Values.persistence.size | quote }}
  {{- end }}
{{- end }}
{{- end }}

{{- /* All brokers share one StatefulSet, whether they are controllers too or not. Two would each stop a broker at the same time. */}}
{{- include "gregor.statefulSet" (list . false) }}
{{- if (.Values.dedicatedControllers).replicaCount }}
{{- include "gregor.statefulSet" (list . true) }}
{{- end }}
