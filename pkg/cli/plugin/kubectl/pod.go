package kubectl

// Pod is a pod.
type Pod struct {
	Meta   `json:"metadata"`
	Spec   PodSpec
	Status struct {
		Phase, Reason, Message                   string
		Conditions                               Conditions
		InitContainerStatuses, ContainerStatuses []ContainerStatus
	}
}

func (Pod) resource() string { return "pods" }

// Uses reports whether the pod names a claim of its namespace, or has it as an ephemeral volume.
func (p Pod) Uses(claim string) bool {
	for _, v := range p.Spec.Volumes {
		if v.PersistentVolumeClaim.ClaimName == claim || v.Ephemeral != nil && p.Name+"-"+v.Name == claim {
			return true
		}
	}
	return false
}

// PodSpec is the spec of a pod, or of a pod's template.
type PodSpec struct {
	NodeName     string
	NodeSelector map[string]string
	HostNetwork  bool
	Tolerations  []Toleration
	Affinity     struct {
		NodeAffinity struct {
			Required *struct{ NodeSelectorTerms []NodeTerm } `json:"requiredDuringSchedulingIgnoredDuringExecution"`
		}
	}
	Containers []struct {
		Name string
		Env  []struct{ Name, Value string }
	}
	Volumes []struct {
		Name                  string
		PersistentVolumeClaim struct{ ClaimName string }
		Ephemeral             *struct{}
	}
}

// Toleration lets a pod run on a node with a taint.
type Toleration struct{ Key, Operator, Value, Effect string }

// NodeTerm is one alternative of a node affinity.
type NodeTerm struct{ MatchExpressions, MatchFields []Requirement }

// Requirement is a condition for a label or a field of a node.
type Requirement struct {
	Key, Operator string
	Values        []string
}

// ContainerStatus is the kubelet's report about one container.
type ContainerStatus struct {
	Name, Image      string
	State, LastState ContainerState
}

// ContainerState has at most one of the three states.
type ContainerState struct {
	Running    *struct{}
	Waiting    struct{ Reason, Message string }
	Terminated *struct {
		ExitCode        int
		Reason, Message string
	}
}
