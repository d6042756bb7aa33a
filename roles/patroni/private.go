package patroni

import (
	"context"

	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// listPrivateSettings returns those of postgres.parameters that may hold a secret. Each member has them in its own
// configuration, since the REST API shows the settings in etcd to whoever asks.
func listPrivateSettings(pg *postgres.Role) map[string]string {
	set, _ := pg.Settings()
	defaults, _ := new(postgres.Role).Settings()
	private := map[string]string{}
	for name, value := range set {
		if value != defaults[name] && !postgres.Shown(name, "string") && revision.IsPrivateSetting(name, value) {
			private[name] = value
		}
	}
	return private
}

// withdrawPrivateSettings removes them from etcd, where releases before 0.8.0 wrote them, once all members have their
// own.
func (r *Role) withdrawPrivateSettings(ctx context.Context, t *runner.Target) error {
	if t.Check || len(listPrivateSettings(postgresSection(t.View))) == 0 || len(t.Unreached(t.Group("postgres"))) > 0 {
		return nil
	}
	if isLeader, err := member.HoldsLock(ctx, t.Observer); err != nil || !isLeader {
		return err
	}
	wanted, err := r.wantedSettings(ctx, t.Observer)
	if err != nil {
		return err
	}
	return wanted.Share(ctx, t)
}
