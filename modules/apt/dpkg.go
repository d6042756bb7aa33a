package apt

import (
	"bufio"
	"bytes"
	"context"
	"crypto/md5" // dpkg's digest of configuration files
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pgrun/pgrun/modules"
)

const statusPath = "/var/lib/dpkg/status"

// Package is a package in dpkg's status file.
type Package struct {
	Name      string
	Arch      string
	Version   string
	Selection string // desired state: install, hold, deinstall, purge
	State     string // installed, unpacked, half-configured, config-files, ...
	Damaged   bool   // dpkg was interrupted while unpacking it, so it must be reinstalled
}

// Installed reports whether the package is usable. This includes a package with pending or awaited triggers.
func (p Package) Installed() bool {
	return slices.Contains([]string{"installed", "triggers-pending", "triggers-awaited"}, p.State)
}

// Interrupted reports whether dpkg was interrupted while it worked on the package.
func (p Package) Interrupted() bool {
	return slices.Contains([]string{"half-installed", "half-configured", "unpacked", "triggers-pending",
		"triggers-awaited"}, p.State)
}

// packageTable indexes packages by name:arch and by plain name.
type packageTable map[string]Package

func (t packageTable) add(p Package) {
	if p.Name != "" {
		t[p.Name+":"+p.Arch] = p
	}
}

// addPlainNames also indexes the packages by plain name, without ":arch". As in apt, a plain name means the package for
// the native architecture (that of dpkg itself) or for "all".
func (t packageTable) addPlainNames() packageTable {
	native := ""
	for _, p := range t {
		if p.Name == "dpkg" && p.Installed() {
			native = p.Arch
		}
	}
	for _, key := range slices.Sorted(maps.Keys(t)) {
		p := t[key]
		if native != "" && !slices.Contains([]string{native, "all", ""}, p.Arch) {
			continue
		}
		if have, ok := t[p.Name]; !ok || !have.Installed() {
			t[p.Name] = p
		}
	}
	return t
}

// InstalledPackages reads dpkg's status file, and the journal that an interrupted dpkg leaves. The map is keyed by both
// "name" and "name:arch". Packages that are not fully installed are included.
func InstalledPackages(ctx context.Context, r modules.Reader) (map[string]Package, error) {
	table := packageTable{}
	status, err := r.ReadFile(ctx, statusPath, 4*modules.MaxFile)
	if errors.Is(err, fs.ErrNotExist) {
		return table, nil
	}
	if err != nil {
		return nil, err
	}
	parseStatus(status, table)
	journal, err := dpkgJournal(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, name := range journal {
		// a running dpkg may have merged it
		text, err := modules.ReadOptional(ctx, r, "/var/lib/dpkg/updates/"+name, modules.MaxFile)
		if err != nil {
			return nil, err
		}
		parseStatus(text, table)
	}
	return table.addPlainNames(), nil
}

// InstalledVersion returns the version of a package, "" when it is not installed.
func InstalledVersion(ctx context.Context, r modules.Reader, name string) (string, error) {
	table, err := InstalledPackages(ctx, r)
	if err != nil {
		return "", err
	}
	if p := table[name]; p.Installed() {
		return p.Version, nil
	}
	return "", nil
}

// dpkgJournal lists the files of dpkg's journal, oldest first.
func dpkgJournal(ctx context.Context, r modules.Reader) ([]string, error) {
	names, err := r.ReadDir(ctx, "/var/lib/dpkg/updates")
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(names, func(name string) bool { // tmp.i is incomplete
		_, err := strconv.Atoi(name)
		return err != nil
	}), nil
}

// parseStatus parses dpkg's status file. It reads only the four fields that pgrun needs, because the file is several
// megabytes and every run reads it.
func parseStatus(text []byte, into packageTable) {
	lines := bufio.NewScanner(bytes.NewReader(text))
	lines.Buffer(nil, len(text)+1)
	var p Package
	for lines.Scan() {
		line := lines.Bytes()
		switch {
		case len(line) == 0:
			into.add(p)
			p = Package{}
		case line[0] == ' ' || line[0] == '\t':
		case bytes.HasPrefix(line, []byte("Package: ")):
			p.Name = string(line[len("Package: "):])
		case bytes.HasPrefix(line, []byte("Architecture: ")):
			p.Arch = string(line[len("Architecture: "):])
		case bytes.HasPrefix(line, []byte("Version: ")):
			p.Version = string(line[len("Version: "):])
		case bytes.HasPrefix(line, []byte("Status: ")):
			words := strings.Fields(string(line[len("Status: "):]))
			if len(words) == 3 {
				p.Selection, p.Damaged, p.State = words[0], words[1] == "reinstreq", words[2]
			}
		}
	}
	into.add(p)
}

// Pristine reports whether a configuration file is unchanged since its package
// installed it. It is false for a file that is not in the package.
func Pristine(ctx context.Context, r modules.Reader, name, path string) (bool, error) {
	status, err := modules.ReadOptional(ctx, r, statusPath, 4*modules.MaxFile)
	if err != nil {
		return false, err
	}
	shipped := conffileDigest(status, name, path)
	if shipped == "" {
		return false, nil
	}
	text, err := r.ReadFile(ctx, path, modules.MaxFile)
	if err != nil {
		return false, err
	}
	return fmt.Sprintf("%x", md5.Sum(text)) == shipped, nil
}

// conffileDigest returns the digest of a package's configuration file from dpkg's status file, where the Conffiles
// field has lines of the form " path digest".
func conffileDigest(status []byte, name, path string) string {
	current, field := "", ""
	for line := range strings.Lines(string(status)) {
		if !strings.HasPrefix(line, " ") {
			key, value, _ := strings.Cut(line, ":")
			if field = key; key == "Package" {
				current = strings.TrimSpace(value)
			}
			continue
		}
		words := strings.Fields(line)
		if current == name && field == "Conffiles" && len(words) > 1 && words[0] == path {
			return words[1]
		}
	}
	return ""
}

// repairDpkg finishes the work of an interrupted dpkg. It first reinstalls the packages that were being unpacked: apt
// considers them installed, but dpkg refuses to configure them.
func repairDpkg(ctx context.Context, h modules.Host) error {
	journal, err := dpkgJournal(ctx, h)
	if err != nil {
		return err
	}
	packages, err := InstalledPackages(ctx, h)
	if err != nil {
		return err
	}
	broken := len(journal) > 0
	var damaged []string
	for _, key := range slices.Sorted(maps.Keys(packages)) {
		p := packages[key]
		broken = broken || p.Interrupted()
		if p.Damaged && key == p.Name+":"+p.Arch {
			damaged = append(damaged, key)
		}
	}
	if !broken {
		return nil
	}
	// The packages may belong to any service, so no service may start.
	err = withPolicy(ctx, h, policyText(nil), func() error {
		if err := reinstallDamaged(ctx, h, damaged, len(journal) > 0); err != nil {
			return err
		}
		return aptRun(ctx, h, []string{"dpkg", "--force-confdef", "--force-confold", "--configure", "-a"})
	})
	if err != nil {
		return fmt.Errorf("cannot finish an interrupted dpkg run: %w", err)
	}
	return nil
}

func reinstallDamaged(ctx context.Context, h modules.Host, damaged []string, journal bool) error {
	if len(damaged) == 0 {
		return nil
	}
	if journal {
		// apt refuses to run while dpkg's journal exists. This command makes dpkg write its status file, which merges the
		// journal, and has no other effect.
		if err := aptRun(ctx, h, []string{"dpkg", "--set-selections"}); err != nil {
			return err
		}
	}
	again := append(aptInstall(lockWait), "--reinstall", "--allow-change-held-packages", "--")
	return aptRun(ctx, h, append(again, damaged...))
}
