package updates

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/runner"
)

func (p Package) isNewCollation() bool { return collation.IsChangedBy(p.Name, p.From, p.To) }

func (p Pending) refuseNewCollations(v *runner.View, isNew func(Package) bool) error {
	changes := slices.DeleteFunc(slices.Clone(p.Packages), func(update Package) bool { return !isNew(update) })
	if len(changes) == 0 || !v.Host.In("postgres") {
		return nil
	}
	var hold advice.Text
	if changes[0].From != "" {
		hold = advice.Format(", or run `sudo apt-mark hold %s`", changes[0].Name)
	}
	return runner.Refusing("updates on %s can change how text sorts: %s", v.Host.Name, joinPackages(changes)).
		Because(collation.Harm).
		Next("remove the other release from apt's sources there%s", hold).
		Next(collation.Advice)
}

// CheckDependencies refuses a rolling upgrade whose packages would bring another release of glibc or ICU with them.
func CheckDependencies(ctx context.Context, t *runner.Target) error {
	installed, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return err
	}
	args := []string{"install", "--no-install-recommends", "--"}
	for _, c := range t.Host.Claims {
		for _, name := range c.Packages {
			if installed[name].Installed() {
				args = append(args, name)
			}
		}
	}
	pending, _ := simulateApt(ctx, t, false, args) // the roles' own downloads report what apt cannot install
	return pending.refuseNewCollations(t.View, func(p Package) bool {
		_, known := installed[p.Name]
		return p.isNewCollation() || strings.HasPrefix(p.Name, "libicu") && !known
	})
}
