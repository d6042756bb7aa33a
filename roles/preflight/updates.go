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

	"github.com/pgrun/pgrun/internal/host/release"
	"github.com/pgrun/pgrun/internal/packages/bundle"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/runner"
)

// offersRecord caches apt's candidate versions until the next boot. The query costs a second of CPU time if apt has no
// cache, so it is repeated only when the result may have changed.
const offersRecord = "/run/pgrun/offers.json"

const offersStep = "available package versions"

// cachedOffers is the content of offersRecord.
type cachedOffers struct {
	Of      string   `json:"of"`      // digest of the query's inputs
	Waiting []string `json:"waiting"` // "patroni 4.0.7-1 -> 4.0.7-2"

	Format release.Format `json:"format"`
}

// noteUpdates warns about newer versions of the packages that pgrun has put on hold. Neither site.yml nor the host's
// automatic updates will install those versions.
//
// Bounded: it reads the package lists.
func noteUpdates(ctx context.Context, t *runner.Target) error {
	held, err := heldPackages(ctx, t)
	maps.DeleteFunc(held, func(name, _ string) bool { // ignore packages that others have put on hold
		return !slices.ContainsFunc(t.Host.Claims, func(c runner.Claims) bool { return slices.Contains(c.Packages, name) })
	})
	if err != nil || len(held) == 0 {
		return err
	}
	of, err := offersDigest(ctx, t, held)
	if err != nil {
		return err
	}
	known := readOffers(ctx, t)
	var unknown error // an apt failure must not fail the run
	ask := func(ctx context.Context, r modules.Reader) {
		var answer map[string]apt.Offer
		answer, unknown = apt.Offers(ctx, r, slices.Sorted(maps.Keys(held))...)
		known = cachedOffers{Of: of, Waiting: pendingUpdates(answer)}
	}
	switch {
	case known.Of == of:
	case t.Check:
		ask(ctx, t)
	default:
		err = t.Ensure(ctx, modules.Func{Name: offersStep, Find: func(context.Context, modules.Reader) (*modules.Change, error) {
			return &modules.Change{
				Label: modules.VerbWait.Of("for apt's list of available versions").Internal(),
				Waits: true,
				Apply: func(ctx context.Context, h modules.Host) error {
					if ask(ctx, h); unknown != nil {
						return context.Cause(ctx)
					}
					return known.write(ctx, h)
				},
			}, nil
		}})
	}
	if unknown != nil {
		t.Skip(ctx, offersStep, "apt could not be queried: "+unknown.Error())
	}
	if err == nil && len(known.Waiting) > 0 {
		t.Warn("newer versions are available, but site.yml does not install them: "+
			"run rolling-upgrade.yml for %s", strings.Join(known.Waiting, ", "))
	}
	return err
}

// heldPackages returns the packages on hold, which no other program upgrades, with their versions.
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

// offersDigest returns a digest of everything that determines apt's candidate versions: the installed versions, the
// lists, the sources and the pins.
func offersDigest(ctx context.Context, r modules.Reader, held map[string]string) (string, error) {
	sum := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(held)) {
		fmt.Fprintf(sum, "%s %s\n", name, held[name])
	}
	for _, place := range []string{
		"/var/lib/apt/lists", "/etc/apt", "/etc/apt/sources.list.d", "/etc/apt/preferences.d", "/etc/apt/apt.conf.d",
		bundle.HostIndex,
	} {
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

func readOffers(ctx context.Context, r modules.Reader) cachedOffers {
	var known cachedOffers
	if text, err := r.ReadFile(ctx, offersRecord, 0); err != nil || json.Unmarshal(text, &known) != nil {
		return cachedOffers{} // an unreadable record counts as empty
	}
	return known
}

func (o cachedOffers) write(ctx context.Context, h modules.Host) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return h.WriteFile(ctx, modules.Content{Path: offersRecord, Data: append(text, '\n'), Attributes: modules.Root(0o644)})
}

// pendingUpdates lists the upgradable packages with their installed and candidate versions.
func pendingUpdates(answer map[string]apt.Offer) []string {
	var list []string
	for _, name := range slices.Sorted(maps.Keys(answer)) {
		if o := answer[name]; o.Upgradable() {
			list = append(list, fmt.Sprintf("%s %s -> %s", name, o.Installed, o.Candidate))
		}
	}
	return list
}

// listsAge is the maximum age of apt's lists for an upgrade. It is short, so that only lists fetched by this run
// qualify.
const listsAge = 30 * time.Second

// prepareUpgrade checks that the host has enough disk space for an upgrade. It then updates apt's package lists, so
// that all hosts see the newest versions.
func (r *Role) prepareUpgrade(ctx context.Context, t *runner.Target) error {
	if err := runAll(ctx, t, check{"enough disk space for an upgrade", r.checkUpgradeSpace}); err != nil {
		return err
	}
	if err := noteInterrupted(ctx, t); err != nil {
		return err
	}
	if waiting, err := modules.Lookup(ctx, t, "/run/reboot-required"); err != nil {
		return err
	} else if waiting != nil {
		t.Skip(ctx, "reboot", "the system requests one (/run/reboot-required); the upgrade does not need it")
	}
	if err := t.Ensure(ctx, apt.Lists{MaxAge: listsAge}); err != nil {
		return err
	}
	if r.UpgradeFreePercent != byNeed {
		return nil
	}
	return runAll(ctx, t, check{"enough disk space for the new packages", checkPackageSpace})
}

// noteInterrupted reports an interrupted package installation. It does not refuse the host, because an earlier attempt
// at this upgrade may be the cause. The upgrade completes the installation, one host at a time.
func noteInterrupted(ctx context.Context, t *runner.Target) error {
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
