{{- with .Values.backup }}
{{- if .claimName }}
{{- $name := print (include "quorate.name" $) "-backup" }}
{{- $args := concat (list "backup" "-to-dir=/backups" (ternary "-follow" (print "-keep=" (int .keep)) .follow)) .extraArgs }}
{{- $pod := include "quorate.clientPod" (dict "root" $ "args" $args "claim" .claimName) }}
{{- $metadata := include "quorate.podMetadata" (list $ (dict "app.kubernetes.io/name" $name)) }}
{{- if .follow -}}
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app.kubernetes.io/name: {{ $name }}}}
  template:
    metadata: {{ $metadata }}
    spec:
      {{- $pod | nindent 6 }}
{{- else -}}
apiVersion: batch/v1
kind: CronJob
metadata: {name: {{ $name }}}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        metadata: {{ $metadata }}
        spec:
          restartPolicy: OnFailure
          {{- $pod | nindent 10 }}
{{- end }}
{{- end }}
{{- end }}
