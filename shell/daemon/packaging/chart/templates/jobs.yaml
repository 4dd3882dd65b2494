{{- $name := include "quorate.name" . }}
{{- $metadata := include "quorate.podMetadata" (list . (dict "app.kubernetes.io/name" (print $name "-job"))) }}
{{- $urls := include "quorate.members" (list . .Values.replicas "<url>:2380") | splitList "," }}
{{- $sync := concat (list "ctl" "-3" "--dial-timeout=5s" "--command-timeout=60s" "member" "sync") $urls -}}
# A StatefulSet cannot replace pods that are all broken. So the image, the resources and the flags
# are tried here first.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 600
  template:
    metadata: {{ $metadata }}
    spec:
      restartPolicy: Never
      {{- include "quorate.pod" . | nindent 6 }}
      containers:
      - name: quorate
        {{- include "quorate.container" . | nindent 8 }}
        args:
        - -print-config
        {{- include "quorate.memberFlags" . | nindent 8 }}
        env:
        - {name: ETCD_NAME, value: {{ $name }}-0}
        - {name: ETCD_INITIAL_CLUSTER, value: {{ include "quorate.members" (list . .Values.replicas "<name>=<url>:2380") | quote }}}
        {{- include "quorate.clientUrlVariables" . | nindent 8 }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if dig "status" "readyReplicas" 0 $live }}
---
# The next job passes if no member responds, but a NetworkPolicy or a wrong CA looks the same. So a
# member must respond while a pod is ready. That needs no quorum. A rollback would replay this
# lookup from an earlier time, so it does not run this job.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-reach
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  ttlSecondsAfterFinished: 600
  template:
    metadata: {{ $metadata }}
    spec:
      restartPolicy: Never
      {{- $args := list "ctl" "-3" "--dial-timeout=5s" "--command-timeout=30s" "member" "list" }}
      {{- include "quorate.clientPod" (dict "root" . "args" $args "endpoints" $live.spec.replicas "isHook" true "isAnonymous" true) | nindent 6 }}
{{- end }}
---
# The membership changes before the pods do, so no vote is lost when a pod goes. The job asks all
# possible pods, because those that are about to go may be the only ones that run.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-member
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # Both end the job before Helm's default timeout, so that it changes nothing after a failed upgrade.
  backoffLimit: 2
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 600
  template:
    metadata: {{ $metadata }}
    spec:
      # A failed pod stays, so its log can be read.
      restartPolicy: Never
      {{- $args := concat $sync (list (print "--rollout=" (include "quorate.memberPodHash" .)) "--deployed=$(DEPLOYED)") }}
      {{- include "quorate.clientPod" (dict "root" . "args" $args "endpoints" 9 "isHook" true) | nindent 6 }}
{{- if and .Release.IsInstall (not (include "quorate.restoreFrom" .)) }}
{{- $pod := include "quorate.clientPod" (dict "root" . "args" $sync) }}
---
# Old claims may hold a cluster of another size. This is no hook, because `--wait` would first wait
# for pods that only this job can add. A job cannot be changed, so its name depends on its pod.
apiVersion: batch/v1
kind: Job
metadata: {name: {{ $name }}-sync-{{ print $metadata $pod | sha256sum | trunc 6 }}}
spec:
  template:
    metadata: {{ $metadata }}
    spec:
      restartPolicy: OnFailure
      {{- $pod | nindent 6 }}
{{- end }}
