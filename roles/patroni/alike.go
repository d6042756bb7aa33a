package patroni

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"

	"github.com/pgrun/pgrun/roles/patroni/rest"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// shared returns digests of the settings that the leader applies for all. If they
// differed between the hosts' sections, every failover would change the cluster.
func (r *Role) shared(pg *postgres.Role) rest.Shared {
	if known, ok := r.digests[pg]; ok {
		return known
	}
	all := r.settings(pg)
	parameters := all["postgresql"]
	// The role postgres refuses this one and names the right key. Advice to write it for all would mislead.
	below, _ := parameters.(settings)
	each, _ := below["parameters"].(settings)
	delete(each, delayKey)
	delete(all, "postgresql")
	delete(all, recordKey)
	if len(r.Slots) > 0 {
		all[slotsKey] = slotSettings(r.Slots)
	}
	if r.digests == nil {
		r.digests = map[*postgres.Role]rest.Shared{}
	}
	r.digests[pg] = rest.Shared{
		Settings: digest(all), Parameters: digest(parameters), Roles: digest(pg.Roles),
		Databases: digest([]any{pg.Databases, pg.Extensions}),
	}
	return r.digests[pg]
}

func digest(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		return "" // Validate reports what JSON cannot represent
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

func (r *Role) validateAlike(v *runner.View) {
	first := v.First("postgres")
	there, ok := rest.PublishedBy(first)
	own, told := rest.PublishedBy(v.Host)
	if !ok || !told {
		return
	}
	here := own.Shared
	for _, c := range []struct{ what, here, there string }{
		{"the timing, lag, slots and synchronous mode", here.Settings, there.Shared.Settings},
		{"postgres.parameters", here.Parameters, there.Shared.Parameters},
		{"postgres.roles", here.Roles, there.Shared.Roles},
		{"postgres.databases and postgres.extensions", here.Databases, there.Shared.Databases},
	} {
		if c.here != c.there {
			v.Problem("", "%s differ from those of %s. All members share them, so every new leader would set its own. Write them where they apply to all hosts of the cluster", c.what, first.Name)
		}
	}
}
