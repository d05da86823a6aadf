apiVersion: apps/v1
kind: StatefulSet
metadata: {name: raw}
spec:
  selector: {matchLabels: {writer: raw}}
  template:
    metadata: {labels: {writer: raw}}
    spec:
      hostNetwork: true # there is no network plugin
      automountServiceAccountToken: false
      enableServiceLinks: false
      containers:
      # Each record fills the next sector. Between two records, no process has the device open.
      - name: writer
        image: busybox:1.37
        command:
        - /sh
        - -ec
        - |
          trap 'exit 0' TERM
          n=$(dd if=/dev/data bs=1M count=2 status=none | /busybox wc -l)
          while sleep 3; do
            read -r id </proc/sys/kernel/random/uuid
            echo $id | dd of=/dev/data seek=$n conv=sync,notrunc,fsync status=none
            echo $id >>/journal/raw
            n=$((n + 1))
          done
        volumeDevices: [{name: data, devicePath: /dev/data}]
        volumeMounts: [{name: journal, mountPath: /journal}]
      volumes:
      - {name: journal, hostPath: {path: /run/journal, type: Directory}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      storageClassName: tarn-ext4
      volumeMode: Block
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 32Mi}}
