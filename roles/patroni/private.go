package patroni

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/base/lists"
	"github.com/pgrun/pgrun/internal/base/redact"
	"github.com/pgrun/pgrun/internal/change/revision"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/member/settings"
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
		if value != defaults[name] && !redact.IsSettingPublic(name, "string") && revision.IsPrivateSetting(name, value) {
			private[name] = value
		}
	}
	return private
}

// withdrawPrivateSettings removes them from etcd, where releases before 0.8.0 wrote them, once all members have their
// own.
func (r *run) withdrawPrivateSettings(ctx context.Context, t *runner.Target) error {
	if t.Check || len(listPrivateSettings(postgresSection(t.View))) == 0 {
		return nil
	}
	if isLeader, err := member.HoldsLock(ctx, t.Observer); err != nil || !isLeader {
		return err
	}
	wanted, err := r.wantedSettings(ctx, t.Observer)
	if err != nil {
		return err
	}
	if missing := t.Unreached(t.Group("postgres")); len(missing) > 0 {
		return warnOfPrivateSettings(ctx, t, wanted, missing)
	}
	return wanted.Share(ctx, t)
}

func warnOfPrivateSettings(ctx context.Context, t *runner.Target, wanted settings.Wanted, missing []string) error {
	live, err := rest.Of(t.Host).Config(ctx, t)
	if err != nil {
		return err
	}
	differences := wanted.Differences(live)
	shown := lists.Filter(wanted.Private, func(name string) bool {
		return slices.Contains(differences, "postgresql.parameters."+name)
	})
	if len(shown) > 0 {
		t.Warn("Patroni's REST API still shows %s to anybody: a setting leaves etcd only in a run that reaches all "+
			"members, and this one lacks %s", strings.Join(shown, ", "), strings.Join(missing, ", "))
	}
	return nil
}
