# `make overlays` generates this file from the chart in deploy/helm/tarn, whose templates explain each field.
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tarn-controller
  namespace: tarn
spec:
  template:
    spec:
      containers:
      - env:
        - name: TARN_KMS
          value: local=unix:///run/tarn.kms/kms.sock
        - name: TARN_KMS_KEY_FILE
          value: /etc/tarn/kms/kms.keys
        - name: KEY_SECRETS
          value: kms=tarn-kms-keys
        name: tarn
        volumeMounts:
        - mountPath: /etc/tarn/kms
          name: kms-keys
          readOnly: true
      - args:
        - kms
        - serve
        - --endpoint=unix:///kms/kms.sock
        - --key-file=/etc/tarn/kms/kms.keys
        image: ghcr.io/tarn-csi/tarn:dev
        imagePullPolicy: Never
        name: kms
        resources:
          limits:
            memory: 256Mi
          requests:
            cpu: 3m
            memory: 48Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
          runAsUser: 0
          seccompProfile:
            type: RuntimeDefault
        volumeMounts:
        - mountPath: /kms
          name: kms-socket
        - mountPath: /etc/tarn/kms
          name: kms-keys
          readOnly: true
      volumes:
      - name: kms-keys
        secret:
          defaultMode: 256
          optional: true
          secretName: tarn-kms-keys
      - hostPath:
          path: /run/tarn.kms
          type: DirectoryOrCreate
        name: kms-socket
