// Package dashboards defines a cluster's Grafana dashboards by the titles and expressions of their panels.
package dashboards

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"

	"github.com/pgrun/pgrun/internal/base/regexp"
)

// Dashboard is a page of panels.
type Dashboard struct {
	Name, Title string
	Panels      []Panel
}

// Panel is one graph on a dashboard.
type Panel struct {
	Title string
	// Expression is a PromQL query. @ stands for the label matchers of the cluster and hosts that the viewer has selected.
	Expression string
	Unit       string // as Grafana names it: bytes, s, percentunit; "" for a plain number
	Legend     string // a template with labels; "" for the host name
	Table      bool   // show the current values instead of a graph
	IsNameOnly bool   // of a table: the legend is the answer, and the value says nothing
}

type object map[string]any

// selectedLabels replaces @ in expressions.
const selectedLabels = `cluster=~"$cluster", instance=~"$instance"`

// The size of a panel, on a grid that is 24 units wide.
const (
	width  = 12
	height = 8
)

// JSON returns the dashboard as Grafana reads it.
func (d Dashboard) JSON() (string, error) {
	panels := make([]object, len(d.Panels))
	for i, p := range d.Panels {
		panels[i] = p.toObject(i)
	}
	page := object{
		"uid": "pgrun-" + d.Name, "title": d.Title, "tags": []string{"pgrun"}, "schemaVersion": 39, "editable": false,
		"refresh": "30s", "time": object{"from": "now-3h", "to": "now"}, "panels": panels,
		"templating": object{"list": []object{templateVariable("cluster", "label_values(up, cluster)"),
			templateVariable("instance", `label_values(up{cluster=~"$cluster"}, instance)`)}},
		"description": checksumPrefix + placeholder,
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	if err := encoder.Encode(page); err != nil {
		return "", err
	}
	return strings.Replace(text.String(), placeholder, sha256Hex(text.Bytes()), 1), nil
}

func templateVariable(name, query string) object {
	return object{
		"name": name, "type": "query", "datasource": dataSource(), "query": query, "refresh": 2, "sort": 1,
		"includeAll": true, "multi": true, "allValue": ".*", "current": object{"text": "All", "value": "$__all"},
	}
}

func dataSource() object { return object{"type": "prometheus", "uid": "pgrun"} }

func (p Panel) toObject(i int) object {
	legend := cmp.Or(p.Legend, "{{instance}}")
	panel := object{
		"id": i + 1, "title": p.Title, "type": "timeseries", "datasource": dataSource(),
		"gridPos":     object{"x": i % 2 * width, "y": i / 2 * height, "w": width, "h": height},
		"fieldConfig": object{"defaults": object{"unit": p.Unit}, "overrides": []object{}},
		"targets": []object{{"refId": "A", "datasource": dataSource(), "expr": strings.ReplaceAll(p.Expression, "@",
			selectedLabels), "legendFormat": legend, "instant": p.Table}},
	}
	if p.Table {
		mode := "value_and_name" // by default, Grafana shows no name for a single series
		if p.IsNameOnly {
			mode = "name"
		}
		panel["type"], panel["options"] = "stat", object{"textMode": mode}
	}
	return panel
}

const (
	checksumPrefix = "Written by pgrun. Sum: "
	placeholder    = "0000000000000000000000000000000000000000000000000000000000000000"
)

var checksumPattern = regexp.MustCompile(checksumPrefix + `([0-9a-f]{64})`)

func sha256Hex(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// Untouched reports whether a file is unchanged since JSON produced it, in any version of pgrun.
func Untouched(text []byte) bool {
	found := checksumPattern.FindSubmatch(text)
	return found != nil && sha256Hex(bytes.Replace(text, found[1], []byte(placeholder), 1)) == string(found[1])
}
