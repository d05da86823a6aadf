package plugin

import (
	"regexp"
	"strings"
	"testing"
)

func TestAPasswordNeedsNoCluster(t *testing.T) {
	t.Setenv("PATH", t.TempDir()) // without kubectl
	var out strings.Builder
	root := Root(nil)
	root.SetOut(&out)
	root.SetArgs([]string{"backup", "password"})
	if err := root.ExecuteContext(t.Context()); err != nil || !regexp.MustCompile(`^(\w{5}-){5}\w{5}\n$`).MatchString(out.String()) {
		t.Errorf("got %q: %v", out.String(), err)
	}
}
