{{- if .Values.mount.enabled -}}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "gabion.metadata" (list . "mount") | nindent 2 }}
spec:
  # All volumes of a machine depend on this pod. Delete it only after draining the machine.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      {{- include "gabion.labels" (list . "mount") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "gabion.labels" (list . "mount") | nindent 8 }}
    spec:
      {{- include "gabion.pod" . | nindent 6 }}
      # The client must see its callers, for signals and for .snapshots.
      hostPID: true
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: prepare
          {{- include "gabion.image" . | nindent 10 }}
          command: [gabion-csi, --prepare, --directory, {{ include "gabion.directory" . }}]
          securityContext:
            {{- include "gabion.unprivileged" . | nindent 12 }}
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: host, mountPath: {{ quote .Values.hostPath }}}
      containers:
        - name: mount
          {{- include "gabion.image" . | nindent 10 }}
          command:
            - gabion-fusefs
            - {{ required "set source, such as host1,host2,host3:/kubernetes" .Values.source | quote }}
            - {{ include "gabion.directory" . }}
            - --foreground
            - -o
            - {{ list "identity=/identity/identity.pem,allow_other,nosharecache,retry=infinity" .Values.mount.options | compact | join "," | quote }}
          env:
            - {name: XDG_STATE_HOME, value: {{ printf "%s/private" .Values.hostPath | quote }}}
          # There is no limit, because the kernel would kill the whole container for exceeding it.
          resources:
            requests: {cpu: 100m, memory: 512Mi}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: host, mountPath: {{ quote .Values.hostPath }}, mountPropagation: Bidirectional}
            - {name: identity, mountPath: /identity, readOnly: true}
      volumes:
        - name: host
          hostPath: {path: {{ quote .Values.hostPath }}, type: DirectoryOrCreate}
        - name: identity
          secret: {secretName: {{ quote .Values.secrets.machine }}, defaultMode: 256}
{{- end }}
