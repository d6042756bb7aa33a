// Package textfiles says where pgrun's own programs leave metrics for the node exporter's textfile collector.
package textfiles

import "github.com/pgrun/pgrun/runner"

// The programs write as root, so root must own all parent directories. That rules out /var/lib/prometheus, whose owner
// is a user that an attacker may control.
const (
	Parent = "/var/lib/prometheus-pgrun"
	Dir    = Parent + "/node-exporter"
)

// DirOf is like Dir, but also works on a guest (a host on another cluster's machine). A guest gets its own
// directory, so that the other cluster's exporter does not read the guest's metrics.
func DirOf(v *runner.View) string { return Dir + v.Suffix() }
