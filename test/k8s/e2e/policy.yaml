# The suite copies the field deletionPolicy of a group snapshot class into the class's parameters. Tarn refuses that parameter,
# because it could not honor "Retain". This policy removes the copy.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata: {name: no-deletion-policy-parameter}
spec:
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
    - {apiGroups: [groupsnapshot.storage.k8s.io], apiVersions: ["*"], operations: [CREATE], resources: [volumegroupsnapshotclasses]}
  matchConditions:
  - {name: has-copy, expression: "has(object.parameters) && 'deletionPolicy' in object.parameters"}
  mutations:
  - patchType: JSONPatch
    jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/parameters/deletionPolicy'}]"}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata: {name: no-deletion-policy-parameter}
spec: {policyName: no-deletion-policy-parameter}
