{{- with .Values.backup }}
{{- if or .to .claimName }}
{{- $name := print (include "quorate.name" $) "-backup" }}
{{- $args := list "backup" (print "-to-dir=" (.to | default "/backups")) (ternary "-follow" (print "-keep=" (int .keep)) .follow) }}
{{- range .recipients }}{{ $args = append $args (print "-recipient=" .) }}{{ end }}
{{- $pod := include "quorate.clientPod" (dict "root" $ "args" (concat $args .extraArgs) "isBackup" true) }}
{{- $metadata := include "quorate.podMetadata" (list $ (dict "app.kubernetes.io/name" $name)) }}
{{- if $.Values.auth.secretName }}
{{- $password := "" }}
{{- if not .userSecretName }}
{{- $secret := include "quorate.backupUserSecret" $ }}
{{- $password = dig "data" "password" (randAlphaNum 32 | b64enc) (lookup "v1" "Secret" $.Release.Namespace $secret) -}}
apiVersion: v1
kind: Secret
metadata: {name: {{ $secret }}}
data: {password: {{ quote $password }}}
---
{{- end }}
{{- $args := list "user" "add-backup" "backup" "--new-user-password=$(BACKUP_PASSWORD)" }}
{{- $jobPod := include "quorate.clientPod" (dict "root" $ "args" $args "addsBackupUser" true) }}
{{- $jobMetadata := include "quorate.podMetadata" (list $ (dict "app.kubernetes.io/name" (print (include "quorate.name" $) "-job"))) }}
# Only this job has root's password. A job cannot be changed, so its name depends on its pod.
# Each upgrade runs it again, because a cluster that has lost all volumes lacks the user.
apiVersion: batch/v1
kind: Job
metadata: {name: {{ include "quorate.name" $ }}-user-{{ print $jobMetadata $jobPod $password $.Release.Revision | sha256sum | trunc 6 }}}
spec:
  # A restore may take long, and the members serve only after it.
  backoffLimit: 1000
  template:
    metadata: {{ $jobMetadata }}
    spec:
      restartPolicy: OnFailure
      {{- $jobPod | nindent 6 }}
---
{{- end }}
{{- if .follow }}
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
{{- else }}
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
