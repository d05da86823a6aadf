apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: large}
spec:
  storageClassName: thick
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 20Gi}}
---
apiVersion: v1
kind: Pod
metadata: {name: large}
spec:
  hostNetwork: true # there is no network plugin
  terminationGracePeriodSeconds: 1
  containers:
  - {name: main, image: "busybox:1.37", command: [/sleep, "86400"], volumeMounts: [{name: data, mountPath: /data}]}
  volumes:
  - {name: data, persistentVolumeClaim: {claimName: large}}
