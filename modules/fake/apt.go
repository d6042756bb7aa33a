package fake

import (
	"cmp"
	"crypto/md5" // dpkg's digest of configuration files
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pgrun/pgrun/internal/packages/versions"
	"github.com/pgrun/pgrun/modules"
)

// fakeAptGet simulates `apt-get update` and `apt-get install`, with the options that modules use.
func (h *Host) fakeAptGet(c modules.Command) (string, error) {
	verb, names := parseAptArgs(c.Argv[1:])
	switch verb {
	case "update":
		h.Put("/var/lib/apt/lists/mirror_debian_dists_trixie_InRelease", "")
		return "", nil
	case "install":
		if h.isDpkgInterrupted() {
			return "", Exit(100, "E: dpkg was interrupted, you must manually run 'dpkg --configure -a' to correct the problem.")
		}
	default:
		return "", Exit(100, "E: Invalid operation "+verb)
	}
	var wanted []Package
	for _, word := range names {
		p, err := h.findCandidate(word)
		if err != nil {
			return "", err
		}
		wanted = append(wanted, p)
	}
	for _, p := range wanted {
		if slices.Contains(c.Argv, "--download-only") {
			h.Put("/var/cache/apt/archives/"+versions.ArchiveName(p.Name, p.Version, cmp.Or(p.Arch, "amd64")), "")
			continue
		}
		if h.isDamaged(p.Name) {
			if !slices.Contains(c.Argv, "--reinstall") {
				continue // apt considers it installed
			}
			p.Status = ""
		}
		h.unpackPackage(p)
	}
	return "", nil
}

// isDpkgInterrupted reports whether dpkg has left a journal.
func (h *Host) isDpkgInterrupted() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.listChildren("/var/lib/dpkg/updates")) > 0
}

// isDamaged reports whether dpkg was interrupted while unpacking a package.
func (h *Host) isDamaged(name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Contains(h.packages[name].Status, " reinstreq ")
}

func (h *Host) findCandidate(word string) (Package, error) {
	name, version, pinned := strings.Cut(word, "=")
	name, _, _ = strings.Cut(name, ":")
	h.mu.Lock()
	defer h.mu.Unlock()
	p, ok := h.offered[name]
	if !ok {
		if installed, there := h.packages[name]; there && !pinned {
			return installed, nil
		}
		return Package{}, Exit(100, "E: Unable to locate package "+name)
	}
	if pinned && !versions.Matches(version, p.Version) {
		return Package{}, Exit(100, fmt.Sprintf("E: Version '%s' for '%s' was not found", version, name))
	}
	return p, nil
}

// parseAptArgs returns the subcommand and its arguments, without options.
func parseAptArgs(args []string) (verb string, names []string) {
	for i := 0; i < len(args); i++ {
		switch {
		case args[i] == "-o" || args[i] == "-t":
			i++
		case strings.HasPrefix(args[i], "-"):
		case verb == "":
			verb = args[i]
		default:
			names = append(names, args[i])
		}
	}
	return verb, names
}

func (h *Host) fakeAptMark(c modules.Command) (string, error) {
	verb, names := parseAptArgs(c.Argv[1:])
	wanted := map[string]string{"hold": "hold", "unhold": "install"}[verb]
	if wanted == "" {
		return "", Exit(1, "E: Invalid operation "+verb)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, name := range names {
		p, ok := h.packages[name]
		if !ok {
			return "", Exit(100, "E: Unable to locate package "+name)
		}
		_, state, _ := strings.Cut(p.Status, " ")
		p.Status = wanted + " " + state
		h.packages[name] = p
	}
	return "", nil
}

// fakeAptCache simulates `apt-cache policy`.
func (h *Host) fakeAptCache(c modules.Command) (string, error) {
	verb, names := parseAptArgs(c.Argv[1:])
	if verb == "show" { // the packages have no size
		return "", nil
	}
	if verb != "policy" {
		return "", Exit(100, "E: Invalid operation "+verb)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	var text strings.Builder
	for _, name := range names {
		installed, offered := h.packages[name].Version, h.offered[name].Version
		if installed == "" && offered == "" {
			continue
		}
		fmt.Fprintf(&text, "%s:\n  Installed: %s\n  Candidate: %s\n  Version table:\n",
			name, cmp.Or(installed, "(none)"), cmp.Or(offered, installed))
	}
	return text.String(), nil
}

// fakeDpkg simulates `dpkg --configure -a`, and `dpkg --set-selections` with empty input. Both commands first merge
// dpkg's journal into the status file.
func (h *Host) fakeDpkg(c modules.Command) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, name := range h.listChildren("/var/lib/dpkg/updates") {
		delete(h.files, "/var/lib/dpkg/updates/"+name)
	}
	if slices.Contains(c.Argv, "--set-selections") {
		return "", nil
	}
	if !slices.Contains(c.Argv, "--configure") {
		return "", Exit(2, "dpkg: error: the fake host does not know this")
	}
	for name, p := range h.packages {
		if strings.HasSuffix(p.Status, " reinstreq unpacked") {
			return "", Exit(1, "dpkg: error processing package "+name+" (--configure):\n package is in a very bad inconsistent state; you should\n reinstall it before attempting configuration")
		}
		selection, _, _ := strings.Cut(p.Status, " ")
		p.Status = selection + " ok installed"
		h.packages[name] = p
	}
	return "", nil
}

// Package is a Debian package of the machine or of its package sources.
type Package struct {
	Name    string
	Version string
	Arch    string // "" is amd64
	Status  string // "" is "install ok installed"
	Units   []string
	Files   map[string]string
	Users   []string // accounts with a group of the same name
}

// Install installs packages without logging a change.
func (h *Host) Install(packages ...Package) {
	for _, p := range packages {
		h.unpackPackage(p)
	}
}

// Offer adds packages to the machine's package sources; apt-get can install only these. It also marks the package lists
// as fresh.
func (h *Host) Offer(packages ...Package) {
	h.Put("/var/lib/apt/lists/mirror_debian_dists_trixie_InRelease", "")
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, p := range packages {
		h.offered[p.Name] = p
	}
}

func (h *Host) unpackPackage(p Package) {
	for name, content := range p.Files {
		h.Put(name, content)
	}
	for _, unit := range p.Units {
		h.Put(unitFile(unit), "[Unit]\n")
	}
	for _, user := range p.Users {
		_, _ = h.fakeGroupadd(modules.Command{Argv: []string{"groupadd", "--system", user}})
		_, _ = h.fakeUseradd(modules.Command{Argv: []string{"useradd", "--system", "--gid", user, user}})
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	p.Arch = cmp.Or(p.Arch, "amd64")
	p.Status = cmp.Or(p.Status, "install ok installed")
	if old, ok := h.packages[p.Name]; ok && strings.HasPrefix(old.Status, "hold ") {
		p.Status = old.Status
	}
	h.packages[p.Name] = p
}

// renderStatus formats the package table as dpkg's status file.
func (h *Host) renderStatus() string {
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(h.packages)) {
		p := h.packages[name]
		fmt.Fprintf(&text, "Package: %s\nStatus: %s\nArchitecture: %s\nVersion: %s\n%sDescription: %s\n of the fake host\n\n",
			p.Name, p.Status, p.Arch, p.Version, p.renderConffiles(), p.Name)
	}
	return text.String()
}

// renderConffiles lists the package's files under /etc, as dpkg does.
func (p Package) renderConffiles() string {
	lines := ""
	for _, name := range slices.Sorted(maps.Keys(p.Files)) {
		if strings.HasPrefix(name, "/etc/") {
			lines += fmt.Sprintf(" %s %x\n", name, md5.Sum([]byte(p.Files[name]))) // dpkg uses MD5
		}
	}
	if lines == "" {
		return ""
	}
	return "Conffiles:\n" + lines
}
