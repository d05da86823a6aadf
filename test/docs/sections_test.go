package docs

import (
	"regexp"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// The Kubernetes tests would detect a renamed heading only after their cluster has started.
func TestSectionsOfTheKubernetesTestsExist(t *testing.T) {
	code, paths := sources(t, "test/k8s"), map[string]string{}
	for _, m := range regexp.MustCompile(`(\w+) += "(docs/.+\.md|README\.md)"`).FindAllStringSubmatch(code, -1) {
		paths[m[1]] = m[2]
	}
	calls := regexp.MustCompile(`\.(?:sectionOf|joinSection|follow)\((\w+), "(.+?)"`).FindAllStringSubmatch(code, -1)
	for _, m := range calls {
		page, anchor := paths[m[1]], markdown.Anchor(m[2])
		if len(markdown.Parse(read(t, page)).Section(anchor)) == 0 {
			t.Errorf("%s#%s is missing, or has no blocks", page, anchor)
		}
	}
	if len(calls) < 10 {
		t.Errorf("only %d sections were found", len(calls))
	}
}
