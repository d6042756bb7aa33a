package etcd

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/etcd/founding"
	"github.com/pgrun/pgrun/roles/internal/journald"
	"github.com/pgrun/pgrun/roles/internal/state/rebuildstate"
	"github.com/pgrun/pgrun/runner"
)

var (
	// damagedData matches the messages with which etcd gives up on its WAL, its snapshots or its database.
	damagedData = regexp.MustCompile(`(?i)\bwal(pb)?\b|crc mismatch|snapshot|backend|\bbb?olt|freepages|freelist|` +
		`invalid (database|page)|\bpage (\d+|expected)|checksum|corrupt|tocommit|unexpected EOF`)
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
func (m *member) adviseRepair(ctx context.Context, r modules.Reader, logged string) advice.Text {
	switch {
	case strings.Contains(logged, "permission denied") && strings.Contains(logged, m.data):
		return advice.Say("to make etcd the owner of its data, ").RunOn(m.me.Name, "sudo chown -R etcd: "+m.data).
			Say("; then ").Run("site.yml")
	case !damagedData.MatchString(logged) || machineFault.MatchString(logged):
		return nil
	case !m.haveOthersQuorum(ctx, r):
		return adviseRebuild()
	}
	const move = "sudo systemctl stop etcd && sudo mv --backup=numbered -T %[1]s/member %[1]s/member.damaged"
	return advice.Say("to set the damaged data aside, which the quorum of the other members allows, ").
		RunOn(m.me.Name, fmt.Sprintf(move, m.data)).Say("; then, to add the member again, ").Run("site.yml")
}

// adviseRebuild is the cure for damaged data where no quorum is left to copy from. It is the same on all members.
func adviseRebuild() advice.Text {
	return advice.Say("if other members of etcd are only stopped, start them; otherwise, ").Run(rebuildstate.Playbook)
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
	if cure.Equal(adviseRebuild()) {
		return []runner.Finding{
			m.findingOfLoss("etcd has no quorum, and its data is damaged").Explain("On %s it logged: %s", m.me.Name, logged),
		}
	}
	f := runner.Finding{Code: fault.EtcdDataUnusable, Layer: runner.LayerEtcd, Kind: runner.FaultCause, Certain: true}
	return []runner.Finding{f.Cure("etcd on "+m.me.Name+" does not start", cure).Explain("It logged: %s", logged)}
}

// findingOfLoss returns one fault of the whole cluster, whichever members report it. It explains why no Patroni works.
func (m *member) findingOfLoss(what string) runner.Finding {
	hosts := runner.Names(slices.Concat(m.view.Group(Name), m.view.Group("postgres")))
	slices.Sort(hosts)
	return runner.Finding{
		Code: fault.EtcdNoQuorum, Layer: runner.LayerEtcd, Kind: runner.FaultDown, Broken: true, Certain: true,
		Hosts: slices.Compact(hosts),
	}.Cure(what, adviseRebuild())
}

// isLostEverywhere reports whether this host has been a member, and no other member responds. A host that has never
// been one may belong to a new cluster.
func (m *member) isLostEverywhere(ctx context.Context, r modules.Reader) bool {
	if record, _ := founding.ReadRecord(ctx, r, m.view.Cluster); record.ClusterID == "" {
		return false
	}
	return len(mergeMemberLists(founding.Gather(ctx, r.Get, m.view.Cluster, m.otherMembers()))) == 0
}

// showStatus is the service's status. For damaged data it gives the cure, instead of advising another start.
func (r *Role) showStatus(ctx context.Context, o *runner.Observer) (runner.Status, error) {
	m := newMember(r, o.View)
	status, err := m.serviceSpec().Status(ctx, o)
	if slices.ContainsFunc(status.Findings, func(f runner.Finding) bool { return f.Code == fault.DataMissing }) &&
		m.isLostEverywhere(ctx, o) {
		status.Findings = nil
		status.AddFindings(m.findingOfLoss("etcd has no quorum, and its data is missing").
			Explain("%s on %s has no data. If its disk is missing, mount it.", m.data, m.me.Name))
		return status, err
	}
	i := slices.IndexFunc(status.Findings, func(f runner.Finding) bool { return f.Kind == runner.FaultDown })
	if i < 0 {
		return status, err
	}
	damage := m.findRemoval(ctx, o)
	if len(damage) == 0 {
		damage = m.findDamage(ctx, o)
	}
	if len(damage) > 0 {
		down := status.Findings[i] // it explains the ports that the other members find closed
		status.Findings = nil
		if damage[0].Code == fault.EtcdNoQuorum { // that is the only fault, on every member
			status.AddFindings(damage...)
			return status, err
		}
		status.AddFindings(append(damage, down.With(down.What.String()))...)
	}
	return status, err
}

// fatalMessage returns the fatal error with which etcd has just exited, or "" if there is none.
func fatalMessage(ctx context.Context, r modules.Reader) string {
	// systemd restarts a failed etcd after two seconds, so a recurring error is in the last ten seconds of the log.
	message := ""
	for _, line := range journald.Read(ctx, r, unit, time.Now().Add(-10*time.Second)) {
		var entry struct{ Level, Msg, Error string }
		if json.Unmarshal([]byte(line), &entry) != nil || entry.Level != "fatal" && entry.Level != "panic" {
			continue
		}
		if message = entry.Msg; entry.Error != "" {
			message += ": " + entry.Error
		}
	}
	return message
}
