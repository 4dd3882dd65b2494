{{- /* Refuses a release before any hook has changed the cluster. With `helm template`, `lookup` finds nothing. */}}
{{- $name := include "quorate.name" . }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}

{{- /* An older binary lacks commands that the jobs run, and Helm does not wait for all of those. */}}
{{- $tag := toString .Values.image.tag }}
{{- if and (regexMatch "^v?\\d+\\.\\d+\\.\\d+$" $tag) (semverCompare (print "<" .Chart.AppVersion) $tag) }}
{{- fail (printf "image.tag is %s, but this chart needs %s: add --set image.tag=%[2]s, or use the chart of that release" $tag .Chart.AppVersion) }}
{{- end }}

{{- if and .Values.auth.secretName (not (include "quorate.tlsSecret" .)) }}
{{- fail "auth needs tls.secretName or tls.issuerRef: with auth, a member joins only with a peer certificate" }}
{{- end }}

{{- $storage := dig "metadata" "annotations" "quorate/storage" "" $live }}
{{- if and $storage (ne $storage (toJson .Values.storage)) }}
{{- fail (printf "storage is %s, and Kubernetes cannot change that. Resize the claims, run 'kubectl delete statefulset %s --cascade=orphan', and upgrade again" $storage $name) }}
{{- end }}

{{- if and .Values.backup.to (not .Values.backup.recipients) (not (has "-unencrypted" .Values.backup.extraArgs)) }}
{{- fail "backup.to needs backup.recipients: a public key from age-keygen. For clear text, put -unencrypted into backup.extraArgs" }}
{{- end }}

{{- with include "quorate.restoreFrom" . }}
{{- if and (isAbs .) (not $.Values.backup.claimName) }}
{{- fail "restore.from needs backup.claimName: the claim with the backups, which is mounted at /backups" }}
{{- end }}
{{- /* The value may stay, and a wrong one may be corrected until a member serves. */}}
{{- $earlier := dig "data" "RESTORE_FROM" "" (lookup "v1" "ConfigMap" $.Release.Namespace $name) }}
{{- if or (not $earlier) (and (ne $earlier .) (dig "status" "readyReplicas" 0 $live)) }}
{{- range $claim := include "quorate.members" (list $ 9 "data-<name>") | splitList "," }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "restore.from needs new volumes, but the claim %s exists. To give up the current data, uninstall the release, run 'kubectl delete pvc -l app.kubernetes.io/name=quorate,app.kubernetes.io/instance=%s', and install it again" $claim $.Release.Name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
