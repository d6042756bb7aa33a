package updates

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/base/regexp"
	"github.com/pgrun/pgrun/internal/pg/pgcollation"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/collation"
	"github.com/pgrun/pgrun/runner"
)

func (p Package) isNewCollation() bool { return collation.IsChangedBy(p.Name, p.From, p.To) }

// ListChanged returns the libraries that would sort differently after the updates.
func (p Pending) ListChanged() (changed pgcollation.Providers) {
	for _, update := range p.Packages {
		if isICU := strings.HasPrefix(update.Name, "libicu"); update.isNewCollation() {
			changed = changed.With(pgcollation.Providers{Glibc: !isICU, ICU: isICU})
		}
	}
	return changed
}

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

var serverPackage = regexp.MustCompile(`^postgresql-\d+$`)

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
	// Another release of ICU is installed beside the former one, and matters only to a server that is built with it.
	hasServer := slices.ContainsFunc(pending.Packages, func(p Package) bool { return serverPackage.MatchString(p.Name) })
	return pending.refuseNewCollations(t.View, func(p Package) bool {
		_, known := installed[p.Name]
		return p.isNewCollation() || hasServer && strings.HasPrefix(p.Name, "libicu") && !known
	})
}
