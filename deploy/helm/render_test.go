// Package helm tests the chart in ./weir.
package helm

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	"helm.sh/helm/v4/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/json"
	"sigs.k8s.io/yaml"

	"github.com/weirhq/weir/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.Main(m) }

// release holds the rendered objects. Coordinators come before nodes.
type release struct {
	deployments  []appsv1.Deployment
	statefulSets []appsv1.StatefulSet
	jobs         []batchv1.Job
	pods         []corev1.Pod
	accounts     []corev1.ServiceAccount
	autoscalers  []autoscalingv2.HorizontalPodAutoscaler
	configMaps   []corev1.ConfigMap
	services     []corev1.Service
	budgets      []policyv1.PodDisruptionBudget
	policies     []networkingv1.NetworkPolicy
	monitors     []monitoringv1.ServiceMonitor
	rules        []monitoringv1.PrometheusRule
}

func example(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("weir/examples", name+".yaml"))
	require.NoError(t, err)
	return string(text)
}

// template does what `helm template weir -n weir` does with the given values documents.
func template(t *testing.T, documents ...string) (map[string]string, error) {
	t.Helper()
	return templateChart(t, "weir", "weir", documents...)
}

func templateChart(t *testing.T, dir, name string, documents ...string) (map[string]string, error) {
	t.Helper()
	chart, err := loader.Load(dir)
	require.NoError(t, err)
	values, err := loader.LoadValues(strings.NewReader(strings.Join(documents, "\n---\n")))
	require.NoError(t, err)
	merged, err := util.ToRenderValues(chart, values, common.ReleaseOptions{Name: name, Namespace: "weir", IsInstall: true}, nil)
	if err != nil {
		return nil, err
	}
	return engine.Engine{Strict: true}.RenderWithContext(t.Context(), chart, merged)
}

func render(t *testing.T, name string, documents ...string) release {
	t.Helper()
	return renderChart(t, "weir", name, documents...)
}

func renderChart(t *testing.T, dir, name string, documents ...string) (r release) {
	t.Helper()
	files, err := templateChart(t, dir, name, documents...)
	require.NoError(t, err)
	delete(files, "weir/templates/NOTES.txt")
	for file, text := range files {
		for _, document := range regexp.MustCompile(`(?m)^---$`).Split(text, -1) {
			if strings.TrimSpace(document) == "" {
				continue
			}
			var meta metav1.TypeMeta
			require.NoError(t, yaml.Unmarshal([]byte(document), &meta), document)
			switch meta.APIVersion + " " + meta.Kind {
			case "apps/v1 Deployment":
				decode(t, document, &r.deployments)
			case "apps/v1 StatefulSet":
				decode(t, document, &r.statefulSets)
			case "batch/v1 Job":
				decode(t, document, &r.jobs)
			case "v1 Pod":
				decode(t, document, &r.pods)
			case "v1 ServiceAccount":
				decode(t, document, &r.accounts)
			case "autoscaling/v2 HorizontalPodAutoscaler":
				decode(t, document, &r.autoscalers)
			case "v1 ConfigMap":
				decode(t, document, &r.configMaps)
			case "v1 Service":
				decode(t, document, &r.services)
			case "policy/v1 PodDisruptionBudget":
				decode(t, document, &r.budgets)
			case "networking.k8s.io/v1 NetworkPolicy":
				decode(t, document, &r.policies)
			case "monitoring.coreos.com/v1 ServiceMonitor":
				decode(t, document, &r.monitors)
			case "monitoring.coreos.com/v1 PrometheusRule":
				decode(t, document, &r.rules)
			default:
				t.Fatalf("%s: unexpected object %v", file, meta)
			}
		}
	}
	return r
}

// decode is as strict as the API server: no unknown, duplicate or wrongly cased fields, and no conversion of types.
func decode[T any](t *testing.T, document string, list *[]T) {
	t.Helper()
	text, err := yaml.YAMLToJSONStrict([]byte(document))
	require.NoError(t, err, document)
	var object T
	violations, err := json.UnmarshalStrict(text, &object)
	require.NoError(t, err, document)
	require.Empty(t, violations, document)
	*list = append(*list, object)
}
