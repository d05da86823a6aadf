apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data
spec:
  storageClassName: tarn-nfs
  accessModes: [ReadWriteOnce]
  resources:
    requests:
      storage: 1Gi
