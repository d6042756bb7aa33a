package maintenance

import (
	"context"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
	"github.com/pgrun/pgrun/modules/apt"
	"github.com/pgrun/pgrun/roles/internal/census"
	"github.com/pgrun/pgrun/roles/internal/member"
	"github.com/pgrun/pgrun/roles/postgres"
	"github.com/pgrun/pgrun/runner"
)

// aptArchives is the directory where apt caches downloaded packages.
const aptArchives = "/var/cache/apt/archives"

// refuseDroppedFiles refuses a package upgrade that would remove a file that a database needs. For example, a
// TimescaleDB upgrade can remove the library in use, because each version has its own file name.
//
// Bounded: it lists the files of a package; the census has its own gauge.
func refuseDroppedFiles(ctx context.Context, t *runner.Target) error {
	names := runner.Section[*postgres.Role](t.View).Packages
	if len(names) == 0 || t.Check {
		return nil
	}
	offers, err := apt.Offers(ctx, t, names...)
	if err != nil {
		return err
	}
	var steps []modules.Module
	for _, name := range member.SortedNames(offers) {
		if offer := offers[name]; offer.Installed != "" && offer.Upgradable() {
			steps = append(steps, modules.Always(name+" keeps the files that databases need", modules.Change{Waits: true,
				Label:    modules.VerbWait.Of("for the check that " + name + " keeps the files that databases need"),
				Deadline: member.Settle,
				Apply:    func(ctx context.Context, h modules.Host) error { return checkPackage(ctx, h, t, name, offer) }}))
		}
	}
	return t.Ensure(ctx, steps...)
}

func checkPackage(ctx context.Context, h modules.Host, t *runner.Target, name string, offer apt.Offer) error {
	dropped, err := listDroppedFiles(ctx, h, name, offer.Candidate)
	if err != nil {
		return err
	}
	if len(dropped) == 0 {
		return nil
	}
	taken, err := census.Take(ctx, h, member.Server(t.View))
	if err != nil {
		return err
	}
	var needed []string
	for _, need := range taken.Needs(member.Major(t.View)) {
		if file := need.Paths[0]; slices.Contains(dropped, file) && !slices.Contains(needed, file) {
			needed = append(needed, file)
		}
	}
	if len(needed) == 0 {
		return nil
	}
	return runner.Refusing("%s %s lacks files that a database needs: %s", name, offer.Candidate, census.List(needed)).
		Because("queries would fail until the extension is updated, and an extension cannot be updated on a replica").
		Next("in a maintenance window, on all members, run `apt-get install --allow-change-held-packages %s`", name).
		Next("then execute ALTER EXTENSION ... UPDATE in each database, as the first command of psql -X").
		Next("or, to keep the installed version, remove the package from postgres.packages for this run")
}

// listDroppedFiles returns the files of an installed package that its downloaded version does not have.
func listDroppedFiles(ctx context.Context, h modules.Host, name, version string) ([]string, error) {
	archives, err := h.ReadDir(ctx, aptArchives)
	if err != nil {
		return nil, err
	}
	prefix := strings.TrimSuffix(versions.ArchiveName(name, version, ""), ".deb")
	i := slices.IndexFunc(archives, func(file string) bool { return strings.HasPrefix(file, prefix) })
	if i < 0 { // apt does not cache packages from a local directory
		return nil, nil
	}
	installed, err := h.Exec(ctx, modules.Command{Argv: []string{"dpkg-query", "--listfiles", name}})
	if err != nil {
		return nil, err
	}
	archive := aptArchives + "/" + archives[i]
	contents, err := h.Exec(ctx, modules.Command{Argv: []string{"dpkg-deb", "--contents", archive}})
	if err != nil {
		return nil, err
	}
	kept := map[string]bool{}
	for line := range strings.Lines(string(contents.Stdout)) {
		const pathField = 5 // after mode, owner, size, date and time
		if fields := strings.Fields(line); len(fields) > pathField {
			kept[strings.TrimSuffix(strings.TrimPrefix(fields[pathField], "."), "/")] = true
		}
	}
	return slices.DeleteFunc(strings.Fields(string(installed.Stdout)), func(file string) bool { return kept[file] }), nil
}
