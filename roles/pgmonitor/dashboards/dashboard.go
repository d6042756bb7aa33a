// Package dashboards has Grafana's dashboards of a cluster, each described by the titles and
// expressions of its panels.
package dashboards

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"

	"github.com/pgrun/pgrun/internal/lazy/regexp"
)

// Dashboard is a page of panels.
type Dashboard struct {
	Name, Title string
	Panels      []Panel
}

// Panel is a diagram.
type Panel struct {
	Title string
	// Expression is of the cluster and the hosts that the reader has chosen: @ stands for
	// the labels that say so.
	Expression string
	Unit       string // as Grafana names it: bytes, s, percentunit; "" is a number
	Legend     string // a template with labels; "" is the host
	Table      bool   // it has the present values, not a diagram
}

type object map[string]any

// chosen are the labels in the place of @.
const chosen = `cluster=~"$cluster", instance=~"$instance"`

// width and height of a panel, on a page that is 24 wide.
const (
	width  = 12
	height = 8
)

// JSON returns the dashboard as Grafana reads it.
func (d Dashboard) JSON() (string, error) {
	panels := make([]object, len(d.Panels))
	for i, p := range d.Panels {
		panels[i] = p.object(i)
	}
	page := object{
		"uid": "pgrun-" + d.Name, "title": d.Title, "tags": []string{"pgrun"}, "schemaVersion": 39, "editable": false, "refresh": "30s",
		"time": object{"from": "now-3h", "to": "now"}, "panels": panels,
		"templating":  object{"list": []object{variable("cluster", "label_values(up, cluster)"), variable("instance", `label_values(up{cluster=~"$cluster"}, instance)`)}},
		"description": mark + placeholder,
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	if err := encoder.Encode(page); err != nil {
		return "", err
	}
	return strings.Replace(text.String(), placeholder, sum(text.Bytes()), 1), nil
}

func variable(name, query string) object {
	return object{
		"name": name, "type": "query", "datasource": source(), "query": query, "refresh": 2, "sort": 1,
		"includeAll": true, "multi": true, "allValue": ".*", "current": object{"text": "All", "value": "$__all"},
	}
}

func source() object { return object{"type": "prometheus", "uid": "pgrun"} }

func (p Panel) object(i int) object {
	kind, legend := "timeseries", p.Legend
	if p.Table {
		kind = "stat"
	}
	if legend == "" {
		legend = "{{instance}}"
	}
	return object{
		"id": i + 1, "title": p.Title, "type": kind, "datasource": source(),
		"gridPos":     object{"x": i % 2 * width, "y": i / 2 * height, "w": width, "h": height},
		"fieldConfig": object{"defaults": object{"unit": p.Unit}, "overrides": []object{}},
		"targets":     []object{{"refId": "A", "datasource": source(), "expr": strings.ReplaceAll(p.Expression, "@", chosen), "legendFormat": legend, "instant": p.Table}},
	}
}

const (
	mark        = "Written by pgrun. Sum: "
	placeholder = "0000000000000000000000000000000000000000000000000000000000000000"
)

var marked = regexp.MustCompile(mark + `([0-9a-f]{64})`)

func sum(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:])
}

// Untouched reports whether a file is as JSON returned it, whichever version of pgrun that was.
func Untouched(text []byte) bool {
	found := marked.FindSubmatch(text)
	return found != nil && sum(bytes.Replace(text, found[1], []byte(placeholder), 1)) == string(found[1])
}
