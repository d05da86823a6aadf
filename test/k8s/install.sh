# The steps of install.go that the manual does not show.
# shellcheck shell=bash

# The cluster has no network plugin, so the pod uses the host's network.
a-class-of-the-chart-serves-a-pod() {
  cat >try.yaml <<'OBJECTS'
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: try
  namespace: default
spec:
  storageClassName: tarn-nfs
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: v1
kind: Pod
metadata:
  name: try
  namespace: default
spec:
  hostNetwork: true
  containers:
    - name: try
      image: busybox:1.37
      command: [sh, -c, "echo hello > /data/hello && sleep 3600"]
      volumeMounts:
        - name: data
          mountPath: /data
  volumes:
    - name: data
      persistentVolumeClaim:
        claimName: try
OBJECTS
  kubectl apply -f try.yaml
  kubectl wait --for=condition=Ready pod/try --timeout=15m
  kubectl exec try -- cat /data/hello
  kubectl delete -f try.yaml
}
