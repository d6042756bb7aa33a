package os

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/aptrepo"
	"github.com/pgrun/pgrun/runner"
)

const (
	overcommit      = "vm.overcommit_memory"
	overcommitRatio = "vm.overcommit_ratio"
)

// dropOvercommit leaves out pgrun's strict overcommit where programs have asked
// for more than it would allow: every fork would fail at once, and so the
// login that could repair it. It also leaves it out for a Patroni that may hang
// under it. What the operator wrote counts.
func (r *Role) dropOvercommit(ctx context.Context, t *runner.Target, values map[string]string) error {
	if values[overcommit] != "2" || r.merged(nil)[overcommit] != "" {
		return nil
	}
	live, err := t.ReadFile(ctx, "/proc/sys/vm/overcommit_memory", 0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	hangs, err := patroniMayHang(ctx, t.Observer)
	if err != nil {
		return err
	}
	if strings.TrimSpace(string(live)) == "2" { // the machine lives with it, so the operator decides
		if hangs {
			t.Warn("%s. Upgrade Patroni, or choose in os.sysctl: {%s: '0'} ends strict overcommit, '2' keeps it",
				patroniHangs, overcommit)
		}
		return nil
	}
	why := patroniHangs + ". Upgrade Patroni"
	if !hangs {
		if fits, err := commitmentFits(ctx, t, values[overcommitRatio]); err != nil || fits {
			return err
		}
		why = "programs here have asked for nearly all that it would allow, or more (Committed_AS in /proc/meminfo): " +
			"every fork would fail. End some"
	}
	delete(values, overcommit)
	delete(values, overcommitRatio)
	t.Skip(ctx, "strict overcommit of memory", why+", or say what you want in os.sysctl ("+overcommit+")")
	return nil
}

const patroniHangs = "with strict overcommit and little free memory, the REST API of a Patroni " +
	"before 4.0.8 or 4.1.1 can hang, and the balancers then take the server for down"

// patroniMayHang reports whether the host has or gets a Patroni that starts a thread for each request.
// From Python 3.11 on, a thread that gets no memory never starts, and its parent waits for ever.
func patroniMayHang(ctx context.Context, o *runner.Observer) (bool, error) {
	const name = "patroni"
	runs := slices.ContainsFunc(o.Host.Claims, func(c runner.Claims) bool { return slices.Contains(c.Packages, name) })
	if !runs || o.Facts.OS == "ubuntu" && o.Facts.Version == "22.04" { // which has Python 3.10
		return false, nil
	}
	version, err := apt.InstalledVersion(ctx, o, name)
	if err != nil {
		return false, err
	}
	if version == "" {
		if aptrepo.Adds(o.View) { // apt does not read that source yet; PGDG's Patroni is new enough
			return false, nil
		}
		candidates, err := apt.Candidates(ctx, o, name)
		if err != nil {
			return false, err
		}
		version = candidates[name]
	}
	// Without lists there is no version, and every supported release has an old one.
	return version == "" || apt.Older(version, "4.0.8") || apt.Upstream(version) == "4.1.0", nil
}

// commitmentFits reports whether at least a tenth of the limit would be left.
func commitmentFits(ctx context.Context, o modules.Reader, percent string) (bool, error) {
	text, err := o.ReadFile(ctx, "/proc/meminfo", 0)
	if err != nil {
		return false, err
	}
	ratio, err := strconv.Atoi(percent)
	if err != nil {
		ratio = 50 // the kernel's default
	}
	kib := map[string]int{}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 {
			kib[fields[0]], _ = strconv.Atoi(fields[1])
		}
	}
	limit := (kib["MemTotal:"]-kib["Hugetlb:"])*ratio/100 + kib["SwapTotal:"]
	return kib["Committed_AS:"] <= limit*9/10, nil
}
