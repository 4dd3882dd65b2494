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
  {{- .Files.Get "alerts.yml" | replace $installed (print $base "/") | nindent 2 }}
{{- end }}
