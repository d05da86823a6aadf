package plugin

import (
	"errors"
	"strings"

	"github.com/spf13/pflag"
)

// PassedAnnotation marks a flag that goes to the tarn command of the same name.
const PassedAnnotation = "passed"

// The global flags of kubectl, other than --context and --namespace.
const (
	kubectlValues = "as as-group as-uid as-user-extra cache-dir certificate-authority client-certificate client-key cluster " +
		"kubeconfig kuberc password request-timeout server tls-server-name token user username v vmodule"
	kubectlSwitches = "disable-compression insecure-skip-tls-verify match-server-version warnings-as-errors"
)

var shorthands = map[string]string{"output": "o", "server": "s", "v": "v"}

// values keeps each value of a flag, so that the receiving program decides what a repetition means.
type values []string

func (v *values) Type() string { return "string" }

// String returns the last value.
func (v *values) String() string {
	if len(*v) == 0 {
		return ""
	}
	return (*v)[len(*v)-1]
}

// Set refuses an empty value, because an unset shell variable must not select another cluster or more volumes.
func (v *values) Set(text string) error {
	if strings.TrimSpace(text) == "" {
		return errors.New("the value is empty: give the flag a value, or omit it")
	}
	*v = append(*v, text)
	return nil
}

func bindGlobalFlags(set *pflag.FlagSet) {
	set.VarP(&values{}, "namespace", "n", "`NAMESPACE` of the claims (default: that of the context)")
	set.Var(&values{}, "context", "`NAME` of the kubeconfig context; kubectl's other global flags work too")
	set.Var(&values{}, "kube-as", "`USER` to impersonate, also where --as names a claim")
	set.Var(&values{}, "tarn-namespace", "`NAMESPACE` of Tarn's pods (default: $"+namespaceVariable+", or detected)")
	set.Var(&values{}, "driver", "`NAME` of the CSI driver, if Tarn is installed more than once")
	set.Var(&values{}, "controller", "run in the controller's pod on this `NODE`")
	for name := range strings.FieldsSeq(kubectlValues) {
		set.VarPF(&values{}, name, shorthands[name], "").Hidden = true
	}
	for name := range strings.FieldsSeq(kubectlSwitches) {
		set.Bool(name, false, "")
		set.Lookup(name).Hidden = true
	}
}

func bindFlags(set *pflag.FlagSet, keys string, annotations map[string][]string) {
	for key := range strings.FieldsSeq(keys) {
		name, _, _ := strings.Cut(key, "/")
		usage := describeFlag(key)
		if takesValue := strings.Contains(usage, "`"); takesValue {
			set.VarP(&values{}, name, shorthands[name], usage)
		} else {
			set.Bool(name, false, usage)
		}
		set.Lookup(name).Annotations = annotations
	}
}

// givenValues returns nil for a flag that is absent from the set or from the command line.
func givenValues(set *pflag.FlagSet, name string) []string {
	f := set.Lookup(name)
	if f == nil || !f.Changed {
		return nil
	}
	if list, ok := f.Value.(*values); ok {
		return *list
	}
	return []string{f.Value.String()}
}

// formatFlags returns the given flags among keys as arguments.
func formatFlags(set *pflag.FlagSet, keys string) (args []string) {
	for key := range strings.FieldsSeq(keys) {
		name, _, _ := strings.Cut(key, "/")
		for _, value := range givenValues(set, name) {
			args = append(args, "--"+name+"="+value)
		}
	}
	return args
}
