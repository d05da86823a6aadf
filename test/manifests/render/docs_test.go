package render

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"helm.sh/helm/v4/pkg/strvals"

	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// commands calls a function for each command of a tool in the documentation.
func commands(t *testing.T, tool string, use func(where string, argv []string)) {
	t.Helper()
	docs, err := markdown.Read(Root())
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range docs {
		for _, b := range d.Blocks {
			if b.Language != "console" && b.Language != "sh" {
				continue
			}
			list, err := b.Commands()
			if err != nil {
				t.Errorf("%s: %v", d.Path, err)
			}
			for _, c := range list {
				if c.Argv[0] == tool {
					use(d.Path, c.Argv[1:])
				}
			}
		}
		for _, s := range d.Spans {
			// An inline flag is tested on top of the example values.
			if rest, ok := strings.CutPrefix(s, "--set "); ok && tool == "helm" {
				use(d.Path, []string{"install", "--values", "deploy/helm/tarn/ci/combined-values.yaml", "--set", rest})
			}
		}
	}
}

// savedValues is the file that `helm get values` writes in the manual.
const savedValues = "tarn-values.yaml"

// definingPages maps a file of values to the page on which the reader has written it.
var definingPages = map[string]string{
	"hosts.yaml":         "docs/machines.md",
	"values.yaml":        "docs/getting-started.md",
	"backup-values.yaml": "docs/backups.md",
}

// valuesFile returns the first block of a page that starts with the comment "# NAME", or else the repository's file NAME.
// A page without such a block uses that of definingPages.
func valuesFile(page, name string) ([]byte, error) {
	raw, err := os.ReadFile(filepath.Join(Root(), page))
	if err != nil {
		return nil, err
	}
	if _, rest, found := strings.Cut(string(raw), "```yaml\n# "+name+"\n"); found {
		block, _, _ := strings.Cut(rest, "```")
		return []byte(block), nil
	}
	if defining, ok := definingPages[name]; ok && page != defining {
		return valuesFile(defining, name)
	}
	return os.ReadFile(filepath.Join(Root(), name))
}

// The chart renders with every documented set of values.
func TestTheChartTakesTheDocumentedValues(t *testing.T) {
	found := 0
	commands(t, "helm", func(where string, argv []string) {
		values := map[string]any{}
		if argv[0] == "push" || argv[0] == "get" {
			return
		}
		if argv[0] == "uninstall" || slices.Contains(argv, "--reset-then-reuse-values") || slices.Contains(argv, savedValues) {
			values = read(t, "combined") // the values of the installed release
		}
		for i, a := range argv[:len(argv)-1] {
			var err error
			switch a {
			case "--set":
				err = strvals.ParseInto(argv[i+1], values)
			case "--values":
				if argv[i+1] == savedValues {
					continue
				}
				var raw []byte
				if raw, err = valuesFile(where, argv[i+1]); err == nil {
					err = yaml.Unmarshal(raw, &values)
				}
			}
			if err != nil {
				t.Errorf("%s: %q: %v", where, argv, err)
			}
		}
		found++
		if _, err := Template("tarn", values, Newest); err != nil {
			t.Errorf("%s: %q: %v", where, argv, err)
		}
	})
	if found < 2 {
		t.Errorf("only %d commands were found", found)
	}
}

// ofPod matches the suffix that a StatefulSet or DaemonSet adds to a pod's name.
var ofPod = regexp.MustCompile(`-(0|abcde)$`)

// Every tarn-* name in a kubectl command is an object of the chart or an overlay, a mounted Secret
// or a node label.
func TestKubectlIsAskedForWhatThereIs(t *testing.T) {
	var names, labels []string
	layouts := [][]Object{mustTemplate(t, listed(innerHost)+"router: {enabled: true}")}
	for _, overlay := range Overlays {
		objects, err := Kustomize(overlay)
		if err != nil {
			t.Fatal(err)
		}
		layouts = append(layouts, objects)
	}
	for _, objects := range layouts {
		for _, o := range objects {
			names = append(names, o.Text("metadata", "name"))
			spec, _ := o["spec"].(map[string]any)
			template, ok := spec["template"].(map[string]any)
			if !ok {
				continue
			}
			selector, _ := template["spec"].(map[string]any)["nodeSelector"].(map[string]any)
			for label, value := range selector {
				labels = append(labels, label+"="+value.(string), label+"-")
			}
			for _, v := range template["spec"].(map[string]any)["volumes"].([]any) {
				if secret, ok := v.(map[string]any)["secret"].(map[string]any); ok {
					names = append(names, secret["secretName"].(string))
				}
			}
		}
	}
	names = append(names, "tarn-controller-token") // an upgrade step deletes this Secret of 0.6.0
	found := 0
	commands(t, "kubectl", func(where string, argv []string) {
		if slices.Index(argv, "tarn") == 0 {
			return // the plugin takes claims, snapshots and files, and no object of the manifests
		}
		if at := slices.Index(argv, "--"); at >= 0 {
			argv = argv[:at]
		}
		for _, word := range argv {
			name := word[strings.LastIndex(word, "/")+1:]
			if !strings.HasPrefix(name, "tarn-") || slices.Contains(labels, word) {
				continue
			}
			found++
			if !slices.Contains(names, name) && !slices.Contains(names, ofPod.ReplaceAllString(name, "")) {
				t.Errorf("%s: there is no %s", where, word)
			}
		}
	})
	if found < 10 {
		t.Errorf("only %d names were found", found)
	}
}
