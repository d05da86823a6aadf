apiVersion: apps/v1
kind: StatefulSet
metadata: {name: PROTOCOL-writer}
spec:
  selector: {matchLabels: {writer: PROTOCOL}}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Delete}
  template:
    metadata: {labels: {writer: PROTOCOL}}
    spec:
      hostNetwork: true # there is no network plugin
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      containers:
      # The journal is on the node, and says of each record when its write started, and whether fsync succeeded.
      - name: writer
        image: busybox:1.37
        env:
        - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.uid}}}
        command:
        - /sh
        - -c
        - |
          trap 'exit 0' TERM
          while sleep 0.5; do
            n=$((n + 1)) result=written
            record="${POD%%-*} $NODE $n"
            echo "started $record" >> /journal/PROTOCOL
            echo "$record" | dd of=/data/records oflag=append conv=notrunc,fsync status=none || result=failed
            echo "$result $record" >> /journal/PROTOCOL
          done
        volumeMounts: [{name: data, mountPath: /data}, {name: journal, mountPath: /journal}]
      volumes:
      - {name: journal, hostPath: {path: /run/journal, type: DirectoryOrCreate}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      storageClassName: CLASS
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: SIZE}}
