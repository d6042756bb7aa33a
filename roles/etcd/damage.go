package etcd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/internal/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/runner"
)

var (
	// damagedData matches the messages with which etcd gives up on its WAL, its snapshots or its database.
	damagedData = regexp.MustCompile(`(?i)\bwal(pb)?\b|crc mismatch|snapshot|backend|\bbb?olt|freepages|freelist|` +
		`invalid (database|page)|\bpage \d+|checksum|corrupt|tocommit|unexpected EOF`)
	// machineFault matches the errors that would meet new data too.
	machineFault = regexp.MustCompile(`(?i)permission denied|no space left|read-only file system|input/output error|` +
		`already locked|cannot allocate|too many open files`)
)

// readExit returns the messages with which etcd has last exited, if it has not been serving since.
func readExit(ctx context.Context, r modules.Reader) []string {
	u, err := r.Unit(ctx, unit)
	if err != nil || u.ActiveState == "active" || u.ActiveState == "inactive" {
		return nil
	}
	// systemd restarts a failed etcd after two seconds, so a recurring error is in the last ten seconds of the log.
	since := time.Now().Add(-10 * time.Second)
	if u.ActiveState == "failed" {
		since = u.Started.Add(-time.Minute)
	}
	_, last := journald.Deaths(journald.Read(ctx, r, unit, since), unit)
	return journald.Errors(last)
}

// adviseRepair returns the cure for a member that exits because of its own files, or nil for another cause.
func (m *member) adviseRepair(ctx context.Context, r modules.Reader, logged string) advice.Advice {
	switch {
	case strings.Contains(logged, "permission denied") && strings.Contains(logged, m.data):
		return advice.Say("to make etcd the owner of its data, ").RunOn(m.me.Name, "sudo chown -R etcd: "+m.data).
			Say("; then ").Run("site.yml")
	case !damagedData.MatchString(logged) || machineFault.MatchString(logged):
		return nil
	case !m.haveOthersQuorum(ctx, r):
		return advice.Say("keep the damaged data, since the other members have no quorum; bring them back " +
			"first; or, if their data is lost too, see recover-quorum.yml")
	}
	const move = "sudo systemctl stop etcd && sudo mv --backup=numbered -T %[1]s/member %[1]s/member.damaged"
	return advice.Say("to set the damaged data aside, which the quorum of the other members allows, ").
		RunOn(m.me.Name, fmt.Sprintf(move, m.data)).Say("; then, to add the member again, ").Run("site.yml")
}

func (m *member) haveOthersQuorum(ctx context.Context, r modules.Reader) bool {
	for _, e := range founding.Gather(ctx, r.Get, m.view.Cluster, m.otherMembers()) {
		if e.Condition == founding.Healthy {
			return true
		}
	}
	return false
}

// findDamage reports a member that exits because of its own files. Starting it again would not help.
func (m *member) findDamage(ctx context.Context, r modules.Reader) []runner.Finding {
	logged := strings.Join(readExit(ctx, r), "; ")
	cure := m.adviseRepair(ctx, r, logged)
	if cure == nil {
		return nil
	}
	f := runner.Finding{Code: fault.EtcdDataUnusable, Layer: runner.LayerEtcd, Kind: runner.FaultCause, Certain: true}
	return []runner.Finding{f.Cure("etcd on "+m.me.Name+" does not start", cure).Explain("It logged: %s", logged)}
}

// showStatus is the service's status. For damaged data it gives the cure, instead of advising another start.
func (r *Role) showStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	m := newMember(r, o.View)
	status, err := m.serviceSpec().Status(ctx, o)
	i := slices.IndexFunc(status.Findings, func(f runner.Finding) bool { return f.Kind == runner.FaultDown })
	if i < 0 {
		return status, err
	}
	if damage := m.findDamage(ctx, o); len(damage) > 0 {
		down := status.Findings[i] // it explains the ports that the other members find closed
		status.Faults, status.Causes, status.Findings = nil, nil, nil
		status.AddFindings(append(damage, down.With(down.What))...)
	}
	return status, err
}
