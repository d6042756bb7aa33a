package etcd

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/api"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/runner"
)

// Validate reports settings with which the cluster would not start or not be safe.
func (r *Role) Validate(v *runner.View) {
	r.validateDataDir(v)
	r.validateTimes(v)
	if !slices.Contains([]string{"debug", "info", "warn", "error"}, r.LogLevel) {
		v.Problem("log_level", "%q is not a level: debug, info, warn or error", r.LogLevel)
	}
	if r.QuotaMB < 16 {
		v.Problem("quota_mb", "%d MiB is too little: etcd needs 16 at least", r.QuotaMB)
	}
	r.validateMembers(v)
}

func (r *Role) validateDataDir(v *runner.View) {
	if r.DataDir == "" {
		return
	}
	if !path.IsAbs(r.DataDir) || path.Clean(r.DataDir) != r.DataDir {
		v.Problem("data_dir", "%q is not a clean absolute path", r.DataDir)
	} else if why := modules.SystemFolder(r.DataDir); why != "" {
		v.Problem("data_dir", "%s", why)
	}
	if strings.ContainsAny(r.DataDir, " \t\n%\"'\\") {
		v.Problem("data_dir", "%q has a character with a meaning of its own in unit files", r.DataDir)
	}
}

func (r *Role) validateTimes(v *runner.View) {
	t := r.timing(v)
	if t.HeartbeatInterval < 10 || t.HeartbeatInterval > 5000 {
		v.Problem("heartbeat_interval", "%d ms is not between 10 and 5000", t.HeartbeatInterval)
	}
	if t.ElectionTimeout < 5*t.HeartbeatInterval {
		v.Problem("election_timeout", "%d ms is less than 5 heartbeats of %d ms: etcd refuses it",
			t.ElectionTimeout, t.HeartbeatInterval)
	}
	if t.ElectionTimeout > 50000 {
		v.Problem("election_timeout", "%d ms is more than the 50000 that etcd takes", t.ElectionTimeout)
	}
	if r.CompactionRetention < time.Minute {
		v.Problem("compaction_retention", "%s is too short: at least 1m", r.CompactionRetention)
	}
}

var memberName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

func (r *Role) validateMembers(v *runner.View) {
	if !v.Host.In(Name) {
		return
	}
	if !memberName.MatchString(v.Host.Name) {
		v.Problem("", "the host's name %q cannot name an etcd member: use letters, digits, dots and hyphens", v.Host.Name)
	}
	if v.Host.Name == v.First(Name).Name { // once for the cluster
		warnOfNumber(v, membersOf(v))
	}
	validateEqualTiming(v)
	for i, name := range r.BootstrapWithout {
		if !v.Has(Name, name) {
			v.Problem("bootstrap_without["+strconv.Itoa(i)+"]", "%q is not a host in group etcd of this cluster", name)
		}
	}
	if n := len(r.BootstrapWithout); n > 0 && n >= v.Size(Name) {
		v.Problem("bootstrap_without", "names all members: at least one must found the cluster")
	}
	mine := runner.HTTP(v.Host.Address, r.ClientPort).Port()
	type clientPort int
	for _, p := range runner.Unlike(v, clientPort(mine), func(p runner.Peer) bool {
		known, _ := api.PublishedBy(p)
		return known.Client.IsValid() && known.Client.Port() != mine
	}) {
		known, _ := api.PublishedBy(p)
		v.Problem("client_port", "is %d here and %d on %s", r.ClientPort, known.Client.Port(), p.Name)
	}
}

func warnOfNumber(v *runner.View, members []founding.Member) {
	switch {
	case len(members) == 1:
		v.Warning("", "the cluster has one etcd member: when %s stops, no failover is possible; use three", members[0].Name)
	case len(members)%2 == 0:
		v.Warning("", "%d etcd members survive as many failures as %d: use an odd number", len(members), len(members)-1)
	case len(members) > 7:
		v.Warning("", "%d etcd members make every write slower: 3 or 5 are enough", len(members))
	}
}
