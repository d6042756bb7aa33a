package objects

import (
	"testing"

	"github.com/pgrun/pgrun/config"
	"github.com/pgrun/pgrun/modules"
)

func TestLabelSaysWhatHappensToARole(t *testing.T) {
	role, updated := Role{Name: "app", Password: config.NewSecret("new")}, modules.VerbUpdate.Of("role app")
	for want, live := range map[modules.Label]*liveRole{
		modules.VerbCreate.Of("role app"):  nil,
		updated.Because("password"):        {Login: true, Limit: -1},
		updated.Because("LOGIN, password"): {Limit: -1},
	} {
		if got := role.planSQL(live).label; got != want {
			t.Errorf("%+v, want %+v", got, want)
		}
	}
}
