package docs

import (
	"regexp"
	"strings"
	"testing"
)

var (
	storageClassFlag = regexp.MustCompile(`--storage-class[ =]([a-z0-9/=,-]+)`)
	chartClasses     = regexp.MustCompile(`\nstorageClasses:\n([- #].*\n)+`)
)

// A claim's class cannot change, so a restored claim with a wrong one conflicts with the user's manifests.
func TestCommandsNameAClassOfTheChartOrOfTheirPage(t *testing.T) {
	shipped, found := chartClasses.FindString(read(t, "deploy/helm/tarn/values.yaml")), 0
	for _, page := range pages(t) {
		text := read(t, page.Path)
		for _, flag := range storageClassFlag.FindAllStringSubmatch(text, -1) {
			for entry := range strings.SplitSeq(flag[1], ",") {
				found++
				name := entry[strings.Index(entry, "=")+1:]
				if !strings.Contains(shipped, "- name: "+name+"\n") && !strings.Contains(text, "kind: StorageClass\nmetadata:\n  name: "+name+"\n") {
					t.Errorf("%s: the class %s does not exist", page.Path, name)
				}
			}
		}
	}
	if found == 0 {
		t.Error("no page uses --storage-class")
	}
}
