apiVersion: apps/v1
kind: StatefulSet
metadata: {name: tarn-controller, namespace: tarn}
spec:
  template:
    spec:
      containers:
      - name: tarn
        env:
        # This is a host path, because the controller connects after its chroot.
        - {name: TARN_KMS, value: "local=unix:///run/tarn.kms/kms.sock"}
        - {name: TARN_KMS_KEY_FILE, value: /etc/tarn/kms/kms.keys}
        - {name: KEY_SECRETS, value: kms=tarn-kms-keys}
        volumeMounts:
        - {name: kms-keys, mountPath: /etc/tarn/kms, readOnly: true}
      - name: kms
        image: tarn
        imagePullPolicy: Never
        args: [kms, serve, "--endpoint=unix:///kms/kms.sock", --key-file=/etc/tarn/kms/kms.keys]
        securityContext:
          runAsUser: 0
          allowPrivilegeEscalation: false
          readOnlyRootFilesystem: true
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        resources:
          requests: {cpu: 3m, memory: 48Mi}
          limits: {memory: 256Mi}
        volumeMounts:
        - {name: kms-socket, mountPath: /kms}
        # A subPath would hide updates of the Secret.
        - {name: kms-keys, mountPath: /etc/tarn/kms, readOnly: true}
      volumes:
      # The Secret is optional, so that the controller serves unencrypted volumes even without it.
      - name: kms-keys
        secret: {secretName: tarn-kms-keys, optional: true, defaultMode: 0400}
      # The socket unwraps keys, so it is not in the directory that the sidecars mount.
      - name: kms-socket
        hostPath: {path: /run/tarn.kms, type: DirectoryOrCreate}
