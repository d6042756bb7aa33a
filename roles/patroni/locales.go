package patroni

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/advice"
	"github.com/pgrun/pgrun/internal/fault"
	"github.com/pgrun/pgrun/internal/service/patroni/rest"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/roles/internal/locales"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/internal/postgres/pgserver"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

func (r *Role) localeChoice() locales.Choice {
	return locales.Choice{Provider: r.LocaleProvider, ICU: r.ICULocale, Builtin: r.BuiltinLocale}
}

// providerOptions returns the initdb options that select a locale provider other than libc.
func (r *Role) providerOptions() []any {
	provider := map[string]string{"locale-provider": r.localeChoice().Implied()}
	switch r.localeChoice().Implied() {
	case locales.ICU:
		return []any{provider, map[string]string{"icu-locale": r.ICULocale}}
	case locales.Builtin:
		return []any{provider, map[string]string{"builtin-locale": r.BuiltinLocale}}
	}
	return nil
}

// namedLocales returns the locales in the inventory that might be missing on a host.
func (r *Role) namedLocales(pg *postgres.Role) []string {
	names := []string{r.Locale}
	for _, l := range pg.Locales() {
		names = append(names, l.Name)
	}
	return locales.Needed(names...)
}

// refuseLocales refuses locales that do not exist or cannot be used to create a database. It cannot check this before
// the packages are installed.
func (r *Role) refuseLocales(ctx context.Context, t *runner.Target) error {
	pg := postgresSection(t.View)
	if len(r.namedLocales(pg)) == 0 {
		return nil
	}
	use, known := pgserver.ReadLocaleUse(ctx, t, member.Server(t.View))
	_, runs := rest.UsedLocales(ctx, t, t.Group("postgres"))
	data, err := modules.Lookup(ctx, t, member.Server(t.View).Data+"/PG_VERSION")
	if err != nil {
		return err
	}
	named, fresh := pg.Locales(), !runs && data == nil
	if fresh { // patroni.locale applies only to a new cluster
		named = append(named, postgres.NamedLocale{Name: r.Locale, Place: "patroni.locale", Database: &postgres.Database{}})
	}
	var wrong []error
	for _, l := range named {
		created := fresh || known && l.Database != nil && !slices.Contains(use.Databases, l.Database.Name)
		wrong = append(wrong, refuseLocale(ctx, t, l, created))
	}
	return errors.Join(wrong...)
}

// refuseLocale checks one locale. If created is true, a database will be created with that locale.
func refuseLocale(ctx context.Context, r modules.Reader, l postgres.NamedLocale, created bool) error {
	if len(locales.Needed(l.Name)) == 0 {
		return nil
	}
	charmap, err := locales.Charmap(ctx, r, l.Name)
	var unknown *locales.UnknownError
	switch {
	case errors.Is(err, locales.ErrNoSources):
		return nil
	case errors.As(err, &unknown):
		return runner.Refusing("%s: %v", l.Place, unknown)
	case err != nil:
		return err
	case created && l.Misfit(charmap) != "":
		return runner.Refusing("%s: %s", l.Place, l.Misfit(charmap))
	}
	return nil
}

// ensureServerLocales implements the "locales" action. If PostgreSQL is running on this host, it generates the locales
// that the inventory names or the server uses.
func (r *Role) ensureServerLocales(ctx context.Context, t *runner.Target) error {
	// site.yml runs this action in a separate play, so that all members have a locale before the leader uses it.
	s, named := member.Server(t.View), r.namedLocales(postgresSection(t.View))
	use, known := pgserver.ReadLocaleUse(ctx, t, s)
	if !known {
		return nil
	}
	wanted := locales.Wanted{Named: named, Used: locales.Without(use.Names(), named)}
	wanted.Unseen = pgserver.UnseenLocales(ctx, t, s, slices.Concat(named, wanted.Used))
	if err := wanted.Ensure(ctx, t); err != nil {
		return err
	}
	return r.recordLocales(ctx, t, wanted.Used)
}

// recordLocales runs on the leader and stores in etcd the locales that are in use but not in the inventory. Hosts that
// have no server to query read the list from there.
func (r *Role) recordLocales(ctx context.Context, t *runner.Target, used []string) error {
	api := r.asMember().API(t.Host)
	live, _ := api.Config(ctx, t) // on error, nothing is recorded
	noted, kept := rest.NotedLocales(live)
	if !kept || slices.Equal(noted, used) || !api.TakesWrites(ctx, t) {
		return nil
	}
	return t.Ensure(ctx, modules.Always("locales missing from the inventory are recorded", modules.Change{
		Summary: "for new members and backup hosts",
		Label:   modules.Verb("record").Of("the locales that the inventory lacks").Because("new members need them"),
		Before:  []byte(strings.Join(noted, " ") + "\n"), After: []byte(strings.Join(used, " ") + "\n"),
		Apply: func(ctx context.Context, h modules.Host) error { return api.NoteLocales(ctx, h, used) },
	}))
}

// ensureLocales generates the locales that the server needs before it starts or clones the leader.
func (r *Role) ensureLocales(ctx context.Context, t *runner.Target) error {
	if err := r.refuseLocales(ctx, t); err != nil { // the checks may have run before the packages were installed
		return err
	}
	used, _ := rest.UsedLocales(ctx, t, t.Group("postgres"))
	return locales.Wanted{Named: r.namedLocales(postgresSection(t.View)), Used: used}.Ensure(ctx, t)
}

// localeFaults returns a fault for each missing locale, which would keep a database from opening on this member.
func localeFaults(ctx context.Context, o *runner.Observer, node rest.Node) ([]runner.Finding, error) {
	if !node.Up() {
		return nil, nil
	}
	s := member.Server(o.View)
	use, _ := pgserver.ReadLocaleUse(ctx, o, s) // an unresponsive server is reported as a separate fault
	f, generate := runner.Finding{Code: fault.LocaleMissing}, advice.Say("to generate the locale, ").Run("site.yml")
	if use.Shut {
		what := "PostgreSQL on " + o.Host.Name + " lacks the cluster's locale"
		return []runner.Finding{f.Cure(what, generate).Explain("The database postgres does not open.")}, nil
	}
	var faults []runner.Finding
	for _, name := range pgserver.UnseenLocales(ctx, o, s, use.Names()) {
		has, err := locales.Has(ctx, o, name)
		if err != nil {
			return faults, err
		}
		cure := generate
		if has {
			cure = advice.Say("the locale was generated after the server started, so ").Run("site.yml").
				Say("; if this persists, ").Run("restart.yml", "-e", "force=true")
		}
		f.Object = escapeName(name)
		faults = append(faults, f.Cure(fmt.Sprintf("PostgreSQL on %s lacks the locale %s, which %s uses",
			o.Host.Name, f.Object, escapeName(use.Users[name])), cure))
	}
	return faults, nil
}

// escapeName escapes control characters in a name chosen by database users.
func escapeName(name string) string { return strings.Trim(strconv.Quote(name), `"`) }
