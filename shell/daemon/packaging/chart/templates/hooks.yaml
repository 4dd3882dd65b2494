# The membership changes before the pods do, so no vote is lost when a pod goes. The deadline is below
# Helm's default timeout, so that the job changes nothing after the upgrade has failed.
{{- $urls := include "quorate.members" (list . "<url>:2380") | splitList "," }}
{{ include "quorate.hook" (dict "root" . "events" "pre-upgrade,pre-rollback" "deadline" 240 "args" (concat (list "member" "sync") $urls)) }}
{{- if .Values.auth.secretName }}
{{- if not (include "quorate.tlsSecret" .) }}
{{- fail "auth needs tls.secretName or tls.issuerRef: with auth, a member joins only with a peer certificate" }}
{{- end }}
---
{{ include "quorate.hook" (dict "root" . "events" "post-install,post-upgrade" "args" (list "auth" "enable" "--create-root")) }}
{{- end }}
