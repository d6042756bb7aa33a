package patroni

import (
	"context"

	"github.com/pgrun/pgrun/internal/hostcmd/helper"
	hostcmd "github.com/pgrun/pgrun/internal/hostcmd/region"
	"github.com/pgrun/pgrun/internal/platform"
	"github.com/pgrun/pgrun/roles/cluster"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/copyplan"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
	"github.com/pgrun/pgrun/roles/internal/member/standbykit"
	"github.com/pgrun/pgrun/roles/internal/patroni/conf"
	"github.com/pgrun/pgrun/roles/internal/postgres/objects"
	"github.com/pgrun/pgrun/roles/internal/program"
	"github.com/pgrun/pgrun/roles/pki"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

var (
	_ platform.Replicator   = (*Role)(nil)
	_ platform.SideReporter = (*Role)(nil)
)

// Side reports whether the cluster accepts writes.
func (*Role) Side(ctx context.Context, o *runner.Observer, withSettings bool) runner.Side {
	return standbykit.ReportSide(ctx, o, withSettings)
}

// Replicated returns the inventory keys that must be the same in a standby cluster and its source: the passwords of the
// database roles.
func (*Role) Replicated() []string {
	return []string{"superuser_password", "replication_password", "rewind_password"}
}

func (r *Role) asFollower() standbykit.Follower {
	return standbykit.Follower{
		Member: r.asMember(), ReplicationPassword: r.ReplicationPassword, CopyMaxRateMB: r.CopyMaxRateMB,
		Bootstrap: func(ctx context.Context, o *runner.Observer) (settings.Map, error) {
			decided, err := r.withOwnMode(ctx, o)
			if err != nil {
				return nil, err
			}
			return decided.dynamicConfig(postgresSection(o.View)), nil
		},
	}
}

func (r *Role) logicalSlots() (slots []member.LiveSlot) {
	for _, name := range member.SortedNames(r.Slots) {
		if s := r.Slots[name].withDefaults(); s.Type == member.Logical && s.State != slotAbsent {
			slots = append(slots, member.LiveSlot{Name: name, Type: s.Type, Database: s.Database, Plugin: s.Plugin})
		}
	}
	return slots
}

// createOwnObjects is the subset of createObjects that creates only what PgBouncer's clients need. A cluster that was
// cloned from an unmanaged server has none of these objects yet.
func (r *Role) createOwnObjects(ctx context.Context, t *runner.Target) error {
	return objects.EnsureOwn(ctx, t, member.Server(t.View), r.ownRoles(t))
}

// prepareStandby prepares a member of a standby cluster or of its source. It must run before Patroni's files are
// written.
func (r *run) prepareStandby(ctx context.Context, t *runner.Target) (err error) {
	if r.adopting, err = r.asFollower().Adopting(ctx, t); err != nil {
		return err
	}
	if ca := clusterSection(t.View).StandbyCACertificate; ca != "" {
		if err := t.Ensure(ctx, runner.Section[*pki.Role](t.View).Trust(t.View, string(ca))...); err != nil {
			return err
		}
	}
	return r.asFollower().Seed(ctx, t)
}

// configureStandby adds the settings that a member needs to replicate from the other cluster. Patroni uses the same
// credentials for that cluster as for its own leader.
func (r *run) configureStandby(f *configFile, v *runner.View, paths postgres.Paths) {
	if !cluster.Replicates(v) {
		return
	}
	f.PostgreSQL.FromSource = r.newCopyMethod(hostcmd.CopySource(), paths, copyplan.Standby)
	// so that Patroni never bootstraps an empty primary if the record in etcd is missing
	if clusterSection(v).StandbyOf != "" {
		f.Bootstrap.DCS = f.Bootstrap.DCS.With(standbykit.Following(v))
	}
	logins := f.PostgreSQL.Authentication
	mode := conf.Verify
	if source, foreign := standbykit.Foreign(v); foreign {
		if !r.adopting {
			return
		}
		mode, logins["rewind"] = source.SSLMode, logins["replication"] // the source has no rewind_user
	}
	for _, part := range []string{"replication", "rewind"} {
		login := logins[part]
		if login.SSLMode, login.Authority = mode, ""; mode == conf.Verify {
			login.Authority = pki.FolderOf(v).Sides()
		}
		logins[part] = login
	}
}

// replicaMethod is a program that creates a member's data. Patroni passes the other keys to it as options.
type replicaMethod struct {
	Command string `yaml:"command"`
	WALDir  string `yaml:"waldir,omitempty"`
	MaxRate int    `yaml:"max_rate,omitempty"` // KiB a second
	Reason  string `yaml:"reason,omitempty"`   // why no backup is tried
}

// fromLeader is the replica creation method that runs pg_basebackup.
const fromLeader = "from_leader"

func (r *Role) newCopyMethod(command helper.Command, paths postgres.Paths, reason string) *replicaMethod {
	return &replicaMethod{
		Command: program.Line(command, paths.Bin), WALDir: paths.WAL, MaxRate: r.CopyMaxRateMB << 10, Reason: reason,
	}
}
