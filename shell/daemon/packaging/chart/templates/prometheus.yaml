{{- if .Values.prometheus.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: {{ include "quorate.name" . }}, labels: {{ toJson .Values.prometheus.labels }}}
spec:
  selector: {matchLabels: {{ include "quorate.labels" . }}}
  podMetricsEndpoints: [{port: metrics}]
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: {{ include "quorate.name" . }}, labels: {{ toJson .Values.prometheus.labels }}}
spec:
  {{- $installed := "file:///usr/share/doc/quorate/docs/runbooks/" }}
  {{- $base := .Values.prometheus.runbookBaseUrl | default $installed | trimSuffix "/" }}
  {{- /* The operator names the job after the PodMonitor. */}}
  {{- $job := printf "job=\"%s/%s\"" .Release.Namespace (include "quorate.name" .) }}
  {{- .Files.Get "alerts.yml" | trim | replace $installed (print $base "/") | replace "job=~\".*quorate.*\"" $job | nindent 2 }}

        - alert: QuorateMemberMissing
          expr: absent(up{ {{- $job -}} })
          for: 5m
          labels:
            severity: critical
          annotations:
            summary: "Prometheus has no target for any member of {{ .Release.Namespace }}/{{ include "quorate.name" . }}."
            description: "All pods are pending or gone."
            runbook_url: "{{ $base }}/member-down.md"
{{- end }}
