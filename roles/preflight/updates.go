package preflight

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// offersRecord keeps what apt answered. The question costs a second of
// processor time where apt has no cache, so it is put again only when the
// answer may be another. It goes with the next boot.
const offersRecord = "/run/pgrun/offers.json"

const offersStep = "versions on offer"

// offers is that record.
type offers struct {
	Of      string   `json:"of"`      // digest of what the answer depends on
	Waiting []string `json:"waiting"` // "patroni 4.0.7-1 -> 4.0.7-2"
}

// noteUpdates tells of versions that are on offer for packages that pgrun
// holds: site.yml does not install them, and nothing else on the host does.
func noteUpdates(ctx context.Context, t *runner.Target) error {
	held, err := heldPackages(ctx, t)
	maps.DeleteFunc(held, func(name, _ string) bool { // others hold packages too
		return !slices.ContainsFunc(t.Host.Claims, func(c runner.Claims) bool { return slices.Contains(c.Packages, name) })
	})
	if err != nil || len(held) == 0 {
		return err
	}
	of, err := offersOf(ctx, t, held)
	if err != nil {
		return err
	}
	known := readOffers(ctx, t)
	var unknown error // the cluster does not depend on apt's trouble
	ask := func(ctx context.Context, r modules.Reader) {
		var answer map[string]apt.Offer
		answer, unknown = apt.Offers(ctx, r, slices.Sorted(maps.Keys(held))...)
		known = offers{Of: of, Waiting: waiting(answer)}
	}
	switch {
	case known.Of == of:
	case t.Check:
		ask(ctx, t)
	default:
		err = t.Ensure(ctx, modules.Func{Name: offersStep, Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			return &modules.Change{Waits: true, Apply: func(ctx context.Context, h modules.Host) error {
				if ask(ctx, h); unknown != nil {
					return context.Cause(ctx)
				}
				return known.write(ctx, h)
			}}, nil
		}})
	}
	if unknown != nil {
		t.Skip(ctx, offersStep, "apt does not say: "+unknown.Error())
	}
	if err == nil && len(known.Waiting) > 0 {
		t.Warn("newer versions are available, which site.yml does not install: run rolling-upgrade.yml for %s", strings.Join(known.Waiting, ", "))
	}
	return err
}

// heldPackages are those that no other program upgrades, with their versions.
func heldPackages(ctx context.Context, r modules.Reader) (map[string]string, error) {
	packages, err := apt.InstalledPackages(ctx, r)
	if err != nil {
		return nil, err
	}
	held := map[string]string{}
	for key, p := range packages {
		if key == p.Name && p.Selection == "hold" && p.Installed() {
			held[p.Name] = p.Version
		}
	}
	return held, nil
}

// offersOf is a digest of what apt's answer depends on: what is installed, the
// lists, the sources, and the pins.
func offersOf(ctx context.Context, r modules.Reader, held map[string]string) (string, error) {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(held)) {
		fmt.Fprintf(sum, "%s %s\n", name, held[name])
	}
	for _, place := range []string{"/var/lib/apt/lists", "/etc/apt", "/etc/apt/sources.list.d", "/etc/apt/preferences.d", "/etc/apt/apt.conf.d"} {
		stat, err := r.Lstat(ctx, place)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return "", err
		}
		fmt.Fprintf(sum, "%s %d\n", place, stat.ModTime.UnixNano())
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}

func readOffers(ctx context.Context, r modules.Reader) offers {
	var known offers
	if text, err := r.ReadFile(ctx, offersRecord, 0); err != nil || json.Unmarshal(text, &known) != nil {
		return offers{} // one that cannot be read counts as empty
	}
	return known
}

func (o offers) write(ctx context.Context, h modules.Host) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: offersRecord, Data: append(text, '\n'), Attributes: modules.Root(0o644)})
}

// waiting names what is on offer beside what is installed.
func waiting(answer map[string]apt.Offer) []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(answer)) {
		if o := answer[name]; o.Upgradable() {
			list = append(list, fmt.Sprintf("%s %s -> %s", name, o.Installed, o.Candidate))
		}
	}
	return list
}

// listsAge is how old apt's lists may be when an upgrade asks for the newest
// versions: only what this run fetched itself.
const listsAge = 30 * time.Second

// upgradable refuses an upgrade on a host that might not survive it, and then
// fetches apt's lists, so that all hosts ask for the newest versions.
func (r *Role) upgradable(ctx context.Context, t *runner.Target) error {
	if err := all(ctx, t, check{"enough disk space for an upgrade", r.roomForUpgrade}); err != nil {
		return err
	}
	if err := interrupted(ctx, t); err != nil {
		return err
	}
	if waiting, err := modules.Lookup(ctx, t, "/run/reboot-required"); err != nil {
		return err
	} else if waiting != nil {
		t.Skip(ctx, "reboot", "the system asks for one (/run/reboot-required); the upgrade does not need it")
	}
	return t.Ensure(ctx, apt.Lists{MaxAge: listsAge})
}

// interrupted tells of an installation that broke off. It refuses nothing:
// that may have been this upgrade's last run, and the packages' own step goes
// on with it, on one host at a time.
func interrupted(ctx context.Context, t *runner.Target) error {
	packages, err := apt.InstalledPackages(ctx, t)
	if err != nil {
		return err
	}
	var broken []string
	for _, p := range packages {
		name := fmt.Sprintf("%s (%s)", p.Name, p.State)
		if p.Interrupted() && !slices.Contains(broken, name) {
			broken = append(broken, name)
		}
	}
	if len(broken) > 0 {
		slices.Sort(broken)
		t.Skip(ctx, "packages are consistent",
			"an installation was interrupted here, and the next one continues it: "+strings.Join(broken, ", "))
	}
	return nil
}
