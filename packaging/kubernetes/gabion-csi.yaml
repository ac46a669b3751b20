# Made from the chart by scripts/render-manifests. Replace host1,host2,host3:/kubernetes and localhost/gabion.
---
# Only the controller's sidecars use the API of Kubernetes. They can read no secret and no pod.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: gabion-controller
  namespace: "gabion"
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: "gabion"
provisioner: "csi.gabion"
allowVolumeExpansion: true
reclaimPolicy: "Delete"
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: "csi.gabion-controller"
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  # The provisioner reads the node that was chosen for a claim with WaitForFirstConsumer.
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: "csi.gabion-controller"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "csi.gabion-controller"}
subjects:
  - kind: ServiceAccount
    name: gabion-controller
    namespace: "gabion"
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: gabion-mount
  namespace: "gabion"
spec:
  # All volumes of a machine depend on this pod. Delete it only after draining the machine.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      app.kubernetes.io/name: gabion-csi
      app.kubernetes.io/instance: "gabion"
      app.kubernetes.io/component: mount
  template:
    metadata:
      labels:
        app.kubernetes.io/name: gabion-csi
        app.kubernetes.io/instance: "gabion"
        app.kubernetes.io/component: mount
    spec:
      hostNetwork: true
      dnsPolicy: Default
      nodeSelector: {"kubernetes.io/os":"linux"}
      # The client must see its callers, for signals and for .snapshots.
      hostPID: true
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: prepare
          image: "localhost/gabion:0.6.0"
          imagePullPolicy: "IfNotPresent"
          command: [gabion-csi, --prepare, --directory, "/var/lib/gabion-csi/private/mnt"]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            seccompProfile: {type: RuntimeDefault}
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: host, mountPath: "/var/lib/gabion-csi"}
      containers:
        - name: mount
          image: "localhost/gabion:0.6.0"
          imagePullPolicy: "IfNotPresent"
          command:
            - gabion-fusefs
            - "host1,host2,host3:/kubernetes"
            - "/var/lib/gabion-csi/private/mnt"
            - --foreground
            - -o
            - "identity=/identity/identity.pem,allow_other,nosharecache,retry=infinity,hard"
          env:
            - {name: XDG_STATE_HOME, value: "/var/lib/gabion-csi/private"}
          # There is no limit, because the kernel would kill the whole container for exceeding it.
          resources:
            requests: {cpu: 100m, memory: 512Mi}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: host, mountPath: "/var/lib/gabion-csi", mountPropagation: Bidirectional}
            - {name: identity, mountPath: /identity, readOnly: true}
      volumes:
        - name: host
          hostPath: {path: "/var/lib/gabion-csi", type: DirectoryOrCreate}
        - name: identity
          secret: {secretName: "gabion-machine", defaultMode: 256}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: gabion-node
  namespace: "gabion"
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: gabion-csi
      app.kubernetes.io/instance: "gabion"
      app.kubernetes.io/component: node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: gabion-csi
        app.kubernetes.io/instance: "gabion"
        app.kubernetes.io/component: node
    spec:
      hostNetwork: true
      dnsPolicy: Default
      nodeSelector: {"kubernetes.io/os":"linux"}
      automountServiceAccountToken: false
      priorityClassName: system-node-critical
      tolerations: [{operator: Exists}]
      containers:
        - name: driver
          image: "localhost/gabion:0.6.0"
          imagePullPolicy: "IfNotPresent"
          command:
            - gabion-csi
            - --name=csi.gabion
            - --node=$(NODE)
            - --directory
            - "/var/lib/gabion-csi/private/mnt"
            - "--endpoint=unix:///var/lib/kubelet/plugins/csi.gabion/csi.sock"
            - --register=/registry/csi.gabion.sock
          env:
            - name: NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          # Kubernetes lets only the mounts of a privileged container propagate to the host.
          securityContext: {privileged: true, readOnlyRootFilesystem: true}
          volumeMounts:
            - {name: host, mountPath: "/var/lib/gabion-csi", mountPropagation: HostToContainer}
            - {name: pods, mountPath: "/var/lib/kubelet/pods", mountPropagation: Bidirectional}
            - {name: plugin, mountPath: "/var/lib/kubelet/plugins/csi.gabion"}
            - {name: registry, mountPath: /registry}
      volumes:
        - name: host
          hostPath: {path: "/var/lib/gabion-csi", type: DirectoryOrCreate}
        - name: pods
          hostPath: {path: "/var/lib/kubelet/pods", type: Directory}
        - name: plugin
          hostPath: {path: "/var/lib/kubelet/plugins/csi.gabion", type: DirectoryOrCreate}
        - name: registry
          hostPath: {path: "/var/lib/kubelet/plugins_registry", type: Directory}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: gabion-controller
  namespace: "gabion"
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: gabion-csi
      app.kubernetes.io/instance: "gabion"
      app.kubernetes.io/component: controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: gabion-csi
        app.kubernetes.io/instance: "gabion"
        app.kubernetes.io/component: controller
    spec:
      hostNetwork: true
      dnsPolicy: Default
      nodeSelector: {"kubernetes.io/os":"linux"}
      serviceAccountName: gabion-controller
      priorityClassName: system-cluster-critical
      containers:
        - name: driver
          image: "localhost/gabion:0.6.0"
          imagePullPolicy: "IfNotPresent"
          command:
            - gabion-csi
            - --name=csi.gabion
            - --controller
            - --directory
            - "/var/lib/gabion-csi/private/mnt"
            - --endpoint=unix:///csi/csi.sock
          env:
            - {name: GABION_IDENTITY, value: /identity/identity.pem}
            - {name: XDG_STATE_HOME, value: /state}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            seccompProfile: {type: RuntimeDefault}
            # These are needed to delete the files of all users.
            capabilities: {drop: [ALL], add: [DAC_OVERRIDE, FOWNER]}
          volumeMounts:
            - {name: host, mountPath: "/var/lib/gabion-csi", mountPropagation: HostToContainer}
            - {name: identity, mountPath: /identity, readOnly: true}
            - {name: socket, mountPath: /csi}
            - {name: state, mountPath: /state}
        - name: provisioner
          image: "registry.k8s.io/sig-storage/csi-provisioner:v5.3.0"
          imagePullPolicy: "IfNotPresent"
          args: ["--csi-address=/csi/csi.sock","--timeout=2m","--worker-threads=16"]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            seccompProfile: {type: RuntimeDefault}
            runAsUser: 0
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
        - name: resizer
          image: "registry.k8s.io/sig-storage/csi-resizer:v1.14.0"
          imagePullPolicy: "IfNotPresent"
          args: ["--csi-address=/csi/csi.sock","--timeout=2m","--handle-volume-inuse-error=false"]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            seccompProfile: {type: RuntimeDefault}
            runAsUser: 0
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: socket, mountPath: /csi}
      volumes:
        - name: host
          hostPath: {path: "/var/lib/gabion-csi", type: DirectoryOrCreate}
        - name: identity
          secret: {secretName: "gabion-admin", defaultMode: 256}
        - {name: socket, emptyDir: {}}
        - {name: state, emptyDir: {}}
---
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: "csi.gabion"
spec:
  attachRequired: false
  # Otherwise the kubelet would change every file of a volume at each start of a pod.
  fsGroupPolicy: None
  volumeLifecycleModes: [Persistent]
