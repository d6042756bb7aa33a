package pgmonitor

// This file has Prometheus's part in a move to TLS, which package pki describes.

import (
	"context"
	"maps"
	"slices"
	"time"

	"gopkg.in/yaml.v3"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/runner"
)

// watchesMemberTLS reports whether this is a monitor host of a Patroni that has TLS by the inventory.
func watchesMemberTLS(v *runner.View) bool {
	hasTLS := func(p runner.Peer) bool {
		return slices.ContainsFunc(p.Metrics(), func(e runner.Endpoint) bool {
			return e.Job == "patroni" && e.Address.Scheme == "https"
		})
	}
	return v.Host.In(runner.Monitors) &&
		slices.ContainsFunc(watchedClusters(v), func(c runner.Watched) bool { return slices.ContainsFunc(c.Hosts, hasTLS) })
}

// keepPlainTargets leaves etcd and Patroni their present targets until they have moved, so that no alert fires
// meanwhile.
func keepPlainTargets(ctx context.Context, r modules.Reader, j scrapeJob, wanted []targetGroup) []targetGroup {
	var present []targetGroup
	if text, err := r.ReadFile(ctx, j.Targets, 0); err != nil || yaml.Unmarshal(text, &present) != nil {
		return wanted
	}
	for i, target := range wanted {
		job := target.Labels["job"]
		before, isKnown := lists.Find(present, func(g targetGroup) bool {
			return g.Labels["job"] == job && g.Labels["instance"] == target.Labels["instance"]
		})
		isSame := maps.Equal(before.Labels, target.Labels) && slices.Equal(before.Targets, target.Targets)
		if isKnown && !isSame && (job == "etcd" || job == "patroni") && !target.servesPlain(ctx, r) &&
			before.servesPlain(ctx, r) {
			wanted[i] = before
		}
	}
	return wanted
}

func (g targetGroup) servesPlain(ctx context.Context, r modules.Reader) bool {
	if g.Labels["__scheme__"] != "http" || len(g.Targets) == 0 {
		return false
	}
	response, err := r.Get(ctx, modules.Request{URL: "http://" + g.Targets[0] + "/metrics", Deadline: 2 * time.Second})
	return err == nil && response.Status == 200
}
