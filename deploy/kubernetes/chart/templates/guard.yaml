{{- if eq (include "avocet.guarded" .) "true" }}
{{- $name := printf "avocet.%s.%s" .Release.Namespace .Release.Name -}}
# With podManagementPolicy Parallel, a rolling update ignores pods with lower ordinals, and it
# always ignores the PodDisruptionBudget. The controller retries a deletion that this policy denies.
#
# The policy acts only on a StatefulSet with the annotation avocet/pods. It outlives the release,
# because an API server may stop watching a kind of parameter when its last policy is deleted.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $name }}
  labels: {app: {{ .Release.Name }}}
  annotations: {helm.sh/resource-policy: keep}
spec:
  # An error in the policy must not block the namespace's other pods.
  failurePolicy: Ignore
  paramKind: {apiVersion: apps/v1, kind: StatefulSet}
  matchConstraints:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote .Release.Namespace }}}
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
      - apiGroups: [apps]
        apiVersions: [v1]
        operations: [UPDATE]
        resources: [statefulsets, statefulsets/scale]
        resourceNames: [{{ quote .Release.Name }}]
  variables:
    - name: size
      expression: >-
        int((request.kind.kind == 'StatefulSet' ? dyn(object) : dyn(params))
        .metadata.?annotations[?'avocet/pods'].orValue('0'))
    - name: ready
      expression: dyn(params).status.?readyReplicas.orValue(0)
    - name: isRestart
      expression: >-
        request.kind.kind == 'Pod' &&
        request.userInfo.username in ['system:kube-controller-manager',
        'system:serviceaccount:kube-system:statefulset-controller'] &&
        oldObject.metadata.name.matches('^{{ .Release.Name }}-[0-9]+$') &&
        int(oldObject.metadata.name.substring({{ add (len .Release.Name) 1 }})) < params.spec.replicas &&
        dyn(oldObject).status.phase == 'Running' &&
        !has(oldObject.metadata.deletionTimestamp) && !has(params.metadata.deletionTimestamp)
    - name: podIsReady
      expression: >-
        dyn(oldObject).status.?conditions.orValue([])
        .exists(c, c.type == 'Ready' && c.status == 'True')
  validations:
    # A pod that is not ready may still vote. If no pod is ready, there is no service to protect.
    - expression: >-
        !variables.isRestart || (variables.podIsReady ? variables.ready >= variables.size
        : variables.ready >= variables.size - 1 || variables.ready == 0)
      message: >-
        another pod is not ready, so the cluster could lose its quorum if this one restarts;
        repair that pod, or delete it to give it the new revision
    - expression: >-
        request.kind.kind == 'Pod' || variables.size == 0 ||
        dyn(object).spec.?replicas.orValue(0) in
        [0, variables.size, int(dyn(oldObject).spec.?replicas.orValue(0))]
      message: >-
        scaling the StatefulSet does not change Avocet's membership, so the cluster can lose its quorum;
        set the chart's values 'nodes' and 'replicas' with 'helm upgrade' instead
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  labels: {app: {{ .Release.Name }}}
  annotations: {helm.sh/resource-policy: keep}
spec:
  policyName: {{ $name }}
  paramRef: {name: {{ quote .Release.Name }}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
{{- end }}
