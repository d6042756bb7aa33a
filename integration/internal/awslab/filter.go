//go:build integration

package awslab

import (
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pgrun/pgrun/integration/internal/harness"
)

// MetricFilter is a filter pattern of CloudWatch Logs: the JSON value that each field must have.
type MetricFilter map[string]string

// ReadMetricFilter reads a filter of examples/aws/logs.tf. key is the instance, for a resource with for_each. It
// understands only terms with = or IS FALSE, joined by &&.
func ReadMetricFilter(t *testing.T, name, key string) MetricFilter {
	t.Helper()
	code := harness.ReadFile(t, harness.RepoPath(t, "examples/aws/logs.tf"))
	found := regexp.MustCompile(`(?s)_metric_filter" "` + name + `" \{.*?pattern += ("[^\n]*")`).FindSubmatch(code)
	if found == nil {
		t.Fatalf("logs.tf has no metric filter %s", name)
	}
	pattern, err := strconv.Unquote(strings.ReplaceAll(string(found[1]), "${each.key}", key))
	harness.Must(t, err)
	filter := MetricFilter{}
	for term := range strings.SplitSeq(strings.Trim(pattern, "{ }"), " && ") {
		field, value, ok := strings.Cut(strings.Replace(term, " IS FALSE", " = false", 1), " = ")
		if !ok {
			t.Fatalf("cannot evaluate %q of the metric filter %s", term, name)
		}
		filter[strings.TrimPrefix(field, "$.")] = value
	}
	return filter
}

// Matches reports whether the filter counts a line of the log.
func (f MetricFilter) Matches(line string) bool {
	var fields map[string]json.RawMessage
	if json.Unmarshal([]byte(line), &fields) != nil {
		return false
	}
	for field, value := range f {
		if string(fields[field]) != value {
			return false
		}
	}
	return true
}
