package render

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	v2 "helm.sh/helm/v4/pkg/chart/v2"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	"helm.sh/helm/v4/pkg/engine"
)

// Newest is a Kubernetes version that supports every field in the chart.
const Newest = "v1.38.0"

const snapshotAPI = "snapshot.storage.k8s.io/v1"

// Chart returns the chart's directory.
func Chart() string { return filepath.Join(Root(), "deploy/helm/tarn") }

// Values reads one of the chart's examples, ci/NAME-values.yaml.
func Values(name string) (map[string]any, error) {
	raw, err := os.ReadFile(filepath.Join(Chart(), "ci", name+"-values.yaml"))
	if err != nil {
		return nil, err
	}
	return ParseValues(string(raw))
}

// ParseValues parses a values file as Helm does: by YAML 1.1, with float64 for every number.
func ParseValues(text string) (map[string]any, error) {
	return loader.LoadValues(strings.NewReader(text))
}

// renderFiles renders every template. With a cluster it renders an upgrade in that cluster.
func renderFiles(release string, values map[string]any, kubernetes string, cluster engine.ClientProvider) (map[string]string, error) {
	chart, err := loader.Load(Chart())
	if err != nil {
		return nil, err
	}
	return renderChart(chart, release, values, kubernetes, cluster, snapshotAPI)
}

// renderChart renders for a cluster that has the given APIs besides those of Kubernetes.
func renderChart(chart *v2.Chart, release string, values map[string]any, kubernetes string, cluster engine.ClientProvider, apis ...string) (map[string]string, error) {
	version, err := common.ParseKubeVersion(kubernetes)
	if err != nil {
		return nil, err
	}
	if !chartutil.IsCompatibleRange(chart.Metadata.KubeVersion, version.Version) {
		return nil, fmt.Errorf("the chart is for Kubernetes %s, and this is %s", chart.Metadata.KubeVersion, version)
	}
	capabilities := common.DefaultCapabilities.Copy()
	capabilities.KubeVersion = *version
	capabilities.APIVersions = slices.Concat(capabilities.APIVersions, apis)
	all, err := util.ToRenderValues(chart, values, common.ReleaseOptions{Name: release, Namespace: "tarn", IsInstall: cluster == nil, IsUpgrade: cluster != nil, Revision: 1}, capabilities)
	if err != nil {
		return nil, err
	}
	if cluster != nil {
		return engine.RenderWithClientProvider(chart, all, cluster)
	}
	// Strict makes a reference to a missing value an error.
	return engine.Engine{Strict: true}.RenderWithContext(context.Background(), chart, all)
}

// Template renders the chart for a version of Kubernetes, with the values checked
// by the schema.
func Template(release string, values map[string]any, kubernetes string) ([]Object, error) {
	files, err := renderFiles(release, values, kubernetes, nil)
	if err != nil {
		return nil, err
	}
	return objectsIn(files)
}

// Packaged renders the chart as `helm package --version VERSION --app-version APP` packs it.
func Packaged(version, app string, values map[string]any) ([]Object, error) {
	chart, err := loader.Load(Chart())
	if err != nil {
		return nil, err
	}
	chart.Metadata.Version, chart.Metadata.AppVersion = version, app
	files, err := renderChart(chart, "tarn", values, Newest, nil, snapshotAPI)
	if err != nil {
		return nil, err
	}
	return objectsIn(files)
}

func objectsIn(files map[string]string) ([]Object, error) {
	var list []Object
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if !strings.HasSuffix(name, ".yaml") {
			continue // NOTES.txt and partials
		}
		objects, err := Objects([]byte(files[name]))
		if err != nil {
			return nil, fmt.Errorf("%s: %w\n%s", name, err, files[name])
		}
		list = append(list, objects...)
	}
	return list, nil
}

// Lint runs the checks of `helm lint`.
func Lint(values map[string]any) []support.Message {
	return lint.RunAll(Chart(), values, "tarn").Messages
}
