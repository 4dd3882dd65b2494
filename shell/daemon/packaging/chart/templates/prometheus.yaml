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
  {{- .Files.Get "alerts.yml" | nindent 2 }}
{{- end }}
