# Writes a file into the claim of claim.yaml. The pod becomes ready when the file exists.
apiVersion: v1
kind: Pod
metadata:
  name: writer
spec:
  terminationGracePeriodSeconds: 1
  containers:
    - name: writer
      image: busybox:1.37
      command: [sh, -c, "echo hello > /data/hello && sleep 86400"]
      startupProbe:
        exec:
          command: [test, -s, /data/hello]
        timeoutSeconds: 30
        failureThreshold: 30
      volumeMounts:
        - name: data
          mountPath: /data
  volumes:
    - name: data
      persistentVolumeClaim:
        claimName: data
